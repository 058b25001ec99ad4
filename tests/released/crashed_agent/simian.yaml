fleet: released
dry_run: false
key: only-tests-have-this-key-released
seed: fixed
observe: {listen: ""}
leader: {duration: 60s}
platforms:
  kubernetes: {context: here, cluster_uid: 2c63888f-28f0-4481-be6d-dce7a7ace732}
safety:
  budget: {cooldown: 0s, concurrent: 50, per_day: 50, per_group: 50, max_percent: 100}
  recovery_limit: 5s
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, select: {labels: app=web}}
  - {name: fragile, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"},
     select: {labels: app=fragile}}
  - {name: private, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"},
     select: {labels: app=private}}
  - {name: approved, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"},
     select: {labels: app=web}, approval: {expires: 4h}}
  - {name: rules, use: conformity, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"},
     select: {names: [web]}}
  - {name: node-cordon, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: node-cordon, params: {}}}
  - {name: node-taint, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: node-taint, params: {}}}
  - {name: node-drain, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: node-drain, params: {}}}
  - {name: zone-outage, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: zone-outage, params: {"max_percent": 100}}}
  - {name: scale-down, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: scale-down, params: {"to": 1}}}
  - {name: job-suspend, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: job-suspend, params: {}}}
  - {name: pod-failure, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: pod-failure, params: {}}}
  - {name: config-fault, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: config-fault, params: {"key": "url"}}}
  - {name: secret-fault, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: secret-fault, params: {"key": "password"}}}
  - {name: network-partition, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: network-partition, params: {}}}
  - {name: dns-fault, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: dns-fault, params: {}}}
  - {name: cpu-hog, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: cpu-hog, params: {}}}
  - {name: memory-hog, use: chaos, on: kubernetes, schedule: {mtbf: 300d, between: "09:00-16:00"}, hold: 15m,
     with: {fault: memory-hog, params: {}}}
