"""A configuration that sets every key, and helpers that report the errors when one value is replaced."""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from simian_army.config.load import LoadedConfig, load
from simian_army.config.plugin_checks import check_use
from simian_army.config.yaml_text import parse
from simian_army.core.util.errors import ConfigError

COMPLETE = """\
fleet: shop-eu
dry_run: false
timezone: Europe/Berlin
ledger: sqlite:///simian.db
key: 0123456789abcdef0123456789abcdef
seed: s
platforms:
  kubernetes: {context: shop-eu, embedded: false, cluster_uid: 5f1c, server: "https://k.example:6443", namespaces: [shop-*],
    page_size: 500, timeout: 5s, exec: true, hog_image: "r.example/busybox:1",
    proxy_pods: {sidecar: "r.example/simian-army:1", toxiproxy: "r.example/toxiproxy@sha256:0a1b", pull_secrets: [r], hosts: ["*.example"]}}
  aws: {regions: [eu-west-1], accounts: ["123456789012"], role: "arn:aws:iam::{account}:role/simian", external_id: x,
    scheduler_role: "arn:aws:iam::{account}:role/starter", profile: p, endpoint: "https://aws.example", embedded: false,
    group_tag: g, page_size: 200, connect_timeout: 3s, timeout: 10s}
  toxiproxy: {endpoints: ["http://127.0.0.1:8474"], opt_in: [shop-*], embedded: false, timeout: 3s}
safety:
  opt_in:
    also:
      - {label: kube-monkey/enabled, value: enabled, faults: [pod-evict]}
      - {annotation: chaos.alpha.kubernetes.io/enabled, value: "true"}
  blackouts:
    - {weekdays: [sat, sun], daily: "22:00-06:00", zone: Europe/Berlin, monkeys: [pods]}
    - {dates: 2026-12-20..2027-01-06, days: [12-24, 12-20..01-06]}
    - {holidays: {country: DE, subdivision: BY, categories: [public]}}
    - {ical: freeze.ics, refresh: 1m, stale: 10m}
    - {calendar: freeze}
  budget: {concurrent: 3, per_hour: 2, per_day: 1/3, per_group: 1, per_namespace: 5, per_node: 6, per_zone: 7, per_region: 8,
    max_percent: 34, max_percent_namespace: 10, cooldown: 1h, due_after: 14d,
    workdays: [sun, mon, tue, wed, thu], holidays: DE}
  min_age: 1h
  protected: [kube-system]
  protect_webhooks: true
  allow_irreversible: [pod-delete]
  quorum: {keep: 1, spare_lone: true, whole: true, pdb: true, hpa: true, min_size: true,
    spare: {labels: "app=db", ordinal_zero: false}}
  max_stuck: 3
  recovery_limit: 5m
  max_tolerance: 30s
  probes:
    - {prometheus: "http://p.example:9090", query: up, min: 0.5, max: 1, bearer: b, headers: {X-Scope-OrgID: shop}, ca: ca.pem, timeout: 2s, monkeys: [pods],
       held: true}
    - {alertmanager: "http://a.example:9093", matchers: ['a="b"'], silenced: true, inhibited: true,
       always_firing: 'a="w"'}
    - {cloudwatch: [shop-*], regions: [123456789012/eu-west-1], insufficient_data: true}
    - {http: "https://shop.example", status: [200, 204], contains: ok}
    - {node_pressure: true}
calendars: {freeze: [{weekdays: [fri]}]}
counters: {prometheus: "http://p.example:9090", preset: traefik, timeout: 3s}
journeys:
  order:
    workload: shop/web
    url: https://shop.example
    steps:
      - {request: GET /, headers: {Host: shop.example}, capture: {token: {regex: "t=(.+)"}, id: {json: id}}, within: 5s}
      - {request: POST /cart, form: {csrf: "{{token}}"}, status: [200], contains: Added}
    required: [shop/cart]
    optional: [shop/email]
    outages: true
halt: {file: simian.halt, namespace: simian, configmap: halted}
leader: {namespace: simian, duration: 30s, renew: 2s}
observe: {token: 0123456789abcdef, listen: "127.0.0.1:9105"}
owner_labels: [team]
notices:
  - {use: apprise, on: [stuck], timeout: 10s, with: {urls: ["json://localhost"]}}
  - {use: apprise, on: [announced], with: {urls: ["json://localhost"]}}
watchdog: {namespace: simian}
monkeys:
  - {name: pods, use: chaos, on: kubernetes, schedule: {every: 2h, between: "09:00-16:00", jitter: 5m}, hold: 5m, dry_run: false,
     select: {labels: app=web, annotations: a=b, names: [web-*], namespaces: [shop], namespace_labels: team=shop,
       owners: [Deployment], min_age: 1h, nodes: [n], zones: [z]},
     budget: {per_day: 1/2}, stages: {steps: [1, 5%], widen_after: 5}, segment: {percent: 10, salt: x},
     approval: {expires: 4h}, each_group: {mean: 5 working days, min: 2 working days},
     with: {faults: [{fault: pod-evict, weight: 2, params: {}}], mode: {fixed: 1}}}
  - {name: hard, use: chaos, on: kubernetes, schedule: {mtbf: 2d, between: "09:00-16:00"}, segment: {version: a=b}, announce: 15m,
     with: {fault: pod-delete, params: {grace: 3}, mode: {fixed-percent: 10}}}
  - {name: late, use: chaos, on: aws, select: {regions: [123456789012/eu-west-1]}, schedule: {cron: "0 8 * * mon-fri"},
     segment: {zones: [a]}, with: {fault: instance-stop}}
  - {name: slow, use: latency, on: toxiproxy, select: {endpoints: ["127.0.0.1:8474"]}, schedule: {every: 2h}}
"""

AS_JSON = json.dumps(parse(Path("simian.yaml"), COMPLETE)[0])


def complete_config() -> Any:
    """Return the values of all keys."""
    return json.loads(AS_JSON)


def keys_of_single_values(value: Any, key: str = "") -> Iterator[str]:
    """Yield the keys of all values that are no section and no list, such as ``monkeys[0].hold``."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from keys_of_single_values(inner, f"{key}.{name}" if key else name)
    elif isinstance(value, list):
        for number, inner in enumerate(value):
            yield from keys_of_single_values(inner, f"{key}[{number}]")
    else:
        yield key


def load_with(folder: Path, changes: Mapping[str, str]) -> LoadedConfig:
    """Load the complete configuration with other values, in YAML by key: ``{"monkeys[0].hold": "5m"}``."""
    config = complete_config()
    for key in changes:
        *above, last = (int(step) if step.isdigit() else step for step in re.findall(r"[^.\[\]]+", key))
        section = config
        for step in above:
            section = section[step]
        section[last] = f"YAML of {key}"
    text = re.sub(r'"YAML of ([^"]+)"', lambda match: changes[match[1]], json.dumps(config))
    file = folder / "simian.yaml"
    file.write_text(text)
    return load(file, check_use)


def mistakes_with(folder: Path, changes: Mapping[str, str]) -> list[str]:
    """Return what is reported of such a configuration, without the name of the file; nothing if it loads."""
    try:
        load_with(folder, changes)
    except ConfigError as error:
        return [str(mistake).removeprefix(f"{folder}/simian.yaml:1 ") for mistake in error.mistakes]
    return []
