"""Every error in simian.yaml is reported with its key, a clear message and a suggested fix."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from tests.config.complete_config import complete_config, keys_of_single_values, mistakes_with

JUDGE = """{prometheus: 'http://p:9090', metrics: [{name: a, query: 'a{pod=~"$members"}'}], """
CLOUD_JUDGE = (
    "{cloudwatch: eu-west-1, metrics: [{name: a, cloudwatch_metric: AWS/EC2/CPU, dimensions: {Id: $members}}], "
)

MISTAKES = {
    "fleet": [("3", ": must be a string: put it in quotes"), ("Shop EU", ": for example, set `fleet: shop-eu`"),
              ('"a\\0"', ": contains a control character")],
    "dry_rnu": [("true", ": unknown key; did you mean dry_run?")],
    "DRY_RUN": [("true", ": unknown key; did you mean dry_run?")],
    "protected": [("[shop]", ": unknown key; did you mean safety.protected?")],
    "platforms.embedded": [("true", ": unknown key; did you mean kubernetes.embedded?")],
    "platforms.gcp": [("{}", ": unknown key; available: kubernetes, aws, toxiproxy")],
    "monkeys[0].every": [("2h", ": unknown key; did you mean schedule.every?")],
    "dry_run": [("maybe", ": must be true or false")],
    "key": [('"${SIMIAN_FLEET_KEY}"', ": ${SIMIAN_FLEET_KEY} is not a valid secret reference and would not be expanded; use ${env:")],
    "safety": [
        ("[]", ": must be a mapping of keys to values"),
        ("", ": is empty: set a value, or remove the key"),
    ],
    "monkeys": [("{pods: {use: chaos}}", ": must be a list: begin each entry with a dash (-)")],
    "monkeys[0].select.labels": [("{app: web}", ": for example, set `labels: app=web,tier in (a,b)`")],
    "platforms.kubernetes.server": [("shop-eu", ": 'shop-eu' is not a valid server URL: use a value such as https://")],
    "platforms.kubernetes.labels": [
        ("{cost-centre: 4711}", ".cost-centre: must be a string: put it in quotes"),
        ("{cost centre: shop}", ": 'cost centre' is not a valid label"),
        ("{cost-centre: the shop}", ": 'the shop' is not a valid label value"),
        ('{simian-army/held: "true"}', ": simian-army/held is reserved"),
    ],
    "platforms.kubernetes.annotations": [("{cost centre: the shop}", ": 'cost centre' is not a valid label or annotation")],
    "platforms.kubernetes.proxy_pods": [
        ("{sidecar: 'https://r.example/simian-army:1'}", ".sidecar: 'https://r.example/simian-army:1' is not a valid image reference"),
        ("{sidecar: 'r.example:5000/simian-army'}", ".sidecar: add a tag or digest, for example r.example:5000/simian-army:"),
        ("{hosts: ['https://API.example:443/v1']}", ".hosts[0]: 'https://API.example:443/v1' is not a valid host name; use api.example"),
        ("{hosts: ['!pay.example']}", ".hosts: a list with only exclusions would allow all other hosts"),
    ],
    "platforms.aws": [
        ("{regions: [europe], accounts: ['123456789012']}", ".regions: 'europe' is not an AWS region"),
        ("{accounts: ['123456789012']}", ": at least one region is required"),
        ("{regions: [eu-west-1], accounts: [123456789012]}", ".accounts: use 12 digits in quotes"),
        ("{regions: [eu-west-1], accounts: ['1234']}", ".accounts: '1234' is not an AWS account"),
        (
            "{regions: [eu-west-1], accounts: ['123456789012', '210987654321']}",
            ": each of the listed accounts needs its own role",
        ),
        ("{regions: [eu-west-1], accounts: ['123456789012'], role: simian}", ": 'simian' is not a role ARN: use arn:aws:iam:"),
    ],
    "platforms.aws.scheduler_role": [("arn:aws:iam::210987654321:role/x", ": this role is in account 210987654321, but `accounts` lists")],
    "platforms.toxiproxy.endpoints": [("['http://127.0.0.1:8474/proxies']", ": use only the scheme, host and port")],
    "safety.min_age": [("2 fortnights", ": '2 fortnights' is not a valid duration"), ("true", ": true is not a valid duration")],
    "journeys": [
        ("{Order!: {workload: web, steps: [GET /]}}", ".Order!: 'Order!' is not a valid name"),
        ("{order: {steps: [GET /]}}", ".order: the journey has no address"),
        ("{order: {url: 'http://a.example', steps: [GET /]}}", ".order: the journey covers no workload"),
    ],
    "journeys.order.url": [("https://me:hunter2@shop.example/app", ": use only the scheme, host and port")],
    "journeys.order.optional": [("[shop/cart]", "[0]: shop/cart is also listed under `required`")],
    "journeys.order.steps": [
        ("[]", ": a journey needs at least one step"),
        ("['GET https://shop.example/']", "[0].request: must be a method and a path"),
        ("[PSOT /cart]", "[0].request: unknown method 'PSOT'; did you mean POST?"),
        ("['GET /{{id}}']", "[0].request: no earlier step captures 'id'; available: uuid"),
        ("[{request: GET /, contains: }]", "[0].contains: is empty, so any response would pass"),
        ("[{request: POST /, json: {x: 1, 'true': 2}}]", "[0].json: a field is named true; Helm reads y"),
        ("[{request: POST /, form: {}, json: {}}]", "[0].json: a request has only one body"),
        ("[{request: GET /, capture: {id: {regex: '('}}}]", "[0].capture.id.regex: is not a valid regular expression"),
        ("[{request: GET /, capture: {id: {json: '$.id'}}}]", "[0].capture.id.json: is not a valid JMESPath"),
        ("[{request: GET /, headers: {Content-Length: 3}}]", "[0].headers: is managed by the HTTP client"),
    ],
    "timezone": [
        ("\u201cUTC\u201d", ": “ is not a YAML quotation mark, so it would become part of the value; use straight quotes (\")"),
        ("berlin", ": 'berlin' is not an IANA time zone; did you mean Europe/Berlin?"),
        ("America/New York", ": did you mean America/New_York?"),
        ("Berlyn", ": did you mean Europe/Berlin?"),
        ("UTC+2", ": 'UTC+2' is a fixed offset, which ignores daylight saving time"),
        ("right/Europe/Berlin", ": counts leap seconds, not a geographic time zone; did you mean Europe/Berlin?"),
        ("../../etc/passwd", ": is not an IANA time zone; use a name such as Europe/Berlin"),
    ],
    "safety.protected": [
        ("[Kube-System]", "[0]: 'Kube-System' can never match: Kubernetes names contain only lower-case letters, digits"),
        ("[a, shop_eu]", "[1]: did you mean shop-eu?"),
        ('["shop, web"]', "[0]: use [shop, web]"),
        ('["!shop"]', ": exclusions such as !shop are not supported"),
    ],
    "safety.allow_irreversible": [("[pod-delet]", "[0]: unknown fault 'pod-delet'; did you mean pod-delete?")],
    "platforms.kubernetes.namespaces": [("[]", ": an empty list would match everything"), ('["! Shop"]', '[0]: did you mean "!shop"?')],
    "safety.recovery_limit": [("0s", ": must be greater than 0 s"), ("2h", ": must be at most 1 h ")],
    "safety.max_tolerance": [("1s", ": must be at least 2 s"), ("30", ": 30 is not a valid duration")],
    "safety.max_stuck": [("2.5", ": must be an integer"), ("0", ": must be at least 1")],
    "safety.guards": [("[{use: strict}]", "[0]: unknown guard 'strict'; available: none")],
    "safety.opt_in": [
        ("{also: [{label: a/b}]}", ".also[0].value: is missing"),
        ("{also: [{label: a/b, value: true}]}", '.also[0].value: put it in quotes, as in "true"'),
        ("{also: [{label: a, annotation: b, value: x}]}", ".also[0]: specify exactly one of `label` or `annotation`"),
        ("{also: [{label: a b, value: x}]}", ".also[0].label: 'a b' is not a valid label key"),
        ("{also: [{label: simian-army/latency, value: x}]}", ".also[0].label: Simian Army's own labels do not need to be listed"),
        ("{also: [{annotation: kubernetes.io/config.mirror, value: x}]}", ".also[0].annotation: the cluster sets this"),
        ("{also: [{label: a, value: x, faults: []}]}", ".also[0].faults: must list at least one fault"),
        ("{also: [{label: a, value: x}, {label: a, value: y}]}", ".also[1]: a is listed twice"),
        ("{also: [{label: kube-monkey/enabled, value: enabled, faults: [node-cordon]}]}", ".also[0].faults[0]: node-cordon: kube-monkey/enabled belongs to kube-monkey, so it counts as an opt-in only for faults that kill pods"),
    ],
    "safety.budget": [
        ("{per_day: 1/0}", ".per_day: '1/0' is not a valid rate: use a whole number, or a fraction"),
        ("{per_day: 1/400}", ".per_day: '1/400' is below the minimum rate of one fault every 366 days; use 0 to disable faults"),
        ("{per_hour: 1/3}", ".per_hour: must be a non-negative integer, not '1/3'; only `per_day` accepts fractions"),
        ("{max_percent: 0.34}", ".max_percent: 0.34 looks like a fraction: did you mean 34"),
        ("{cooldown: two days}", ".cooldown: 'two days' is not a valid cooldown: use a value such as 30m, 4h, 1d"),
        ("{cooldown: 0 working days}", ".cooldown: '0 working days' is out of range: use 1 to 60 working days"),
        ("{cooldown: 367d}", ".cooldown: '367d' is too long, because only 366 days"),
        ("{workdays: []}", ".workdays: at least one working day"),
        ("{due_after: 0s}", ".due_after: must be greater than 0"),
    ],
    "safety.quorum": [
        ("{keep: half}", ".keep: 'half' is not a valid amount: use a whole number"),
        ("{keep: 120%}", ".keep: 120% is too high"),
    ],
    "safety.blackouts": [
        ("[{monkeys: [pods]}]", "[0]: the blackout has no conditions"),
        (
            "[{weekdays: [satt]}]",
            "[0].weekdays: 'satt' is not a day of the week (mon, tue, wed, thu, fri, sat or sun); did you mean sat?",
        ),
        ("[{weekdays: [weekend]}]", "[0].weekdays: use a range such as mon-fri or sat-sun"),
        ("[{daily: 17-09}]", "[0].daily: not a valid daily window"),
        ('[{daily: "09:00-09:00"}]', "[0].daily: has the same start and end time; to cover the whole day, omit the window"),
        ("[{daily: 1700}]", '[0].daily: 1700 is not a valid time window: put it in quotes, for example "22:00-06:00"'),
        ("[{days: Dec 32}]", "[0].days: 'Dec 32' is not a valid day of the year: use MM-DD, such as 12-24, or a range, such as 12-20..01-06"),
        ('[{daily: "08:00-16:00,20"}]', "[0].daily: '20' is not a valid daily window: use HH:MM-HH:MM"),
        ("[{dates: []}]", "[0].dates: the list must not be empty"),
        ("[{days: 2026-12-24}]", "[0].days: a date with a year belongs in `dates`"),
        ("[{dates: 12-24}]", "[0].dates: for a date without a year, use `days`"),
        ("[{holidays: false}]", '[0].holidays: "NO" in quotes'),
        ("[{holidays: Germany}]", "[0].holidays.country: 'Germany'; did you mean DE?"),
        ("[{holidays: {country: DE, subdivision: BZ}}]", "[0].holidays.subdivision: 'BZ' is not a supported subdivision of DE"),
        ("[{holidays: {country: US, categories: [goverment]}}]", "[0].holidays.categories: did you mean government?"),
        ("[{ical: 'webcal://example.org/x.ics'}]", "[0].ical: webcal:// URLs are not supported: use"),
        ("[{ical: 'ftp://example.org/x.ics'}]", "[0].ical: use a file path, or an https, http or file URL"),
        ("[{ical: 'https:///x.ics'}]", "[0].ical: invalid calendar URL: use https://HOST/PATH"),
        ("[{weekdays: [mon], refresh: 5m}]", "[0].refresh: `refresh` requires `ical`; add `ical`, or remove this key"),
        ("[{ical: x.ics, refresh: 2h, stale: 1h}]", "[0].stale: the cached calendar would expire before its next"),
        ("[{calendar: freez}]", "[0].calendar: unknown calendar 'freez'; did you mean freeze?"),
        ("[{weekdays: [mon], monkeys: [pod]}]", "[0].monkeys: unknown monkey 'pod'; did you mean"),
    ],
    "calendars": [
        ("{freeze: [{weekdays: [fri]}], Freeze: [{weekdays: [fri]}]}", ".Freeze: 'Freeze' is not a valid calendar name"),
        ("{freeze: []}", ".freeze: the calendar is empty"),
        ("{freeze: [{calendar: other}], other: [{days: 12-24}]}", ".freeze[0].calendar: not allowed inside a calendar"),
    ],
    "safety.probes": [
        ("[{}]", "[0]: specify exactly one of prometheus, alertmanager, cloudwatch, http, node_pressure (found none)"),
        ("[{http: 'http://a', query: up}]", "[0].query: `query` cannot be used with `http`; this key applies only to prometheus"),
        ("[{prometheus: 'http://a', max: 1}]", "[0]: the query is missing; set `query`, and at least one of `min` and `max`"),
        ("[{prometheus: 'http://a', query: up}]", "[0].query: no limit is set, so any value would pass; set `min` or `max`"),
        ("[{prometheus: 'http://a', query: up, min: 2, max: 1}]", "[0].min: min (2) is greater than max (1)"),
        ("[{prometheus: 'http://a', query: 'up{a=$name}', max: 1}]", "[0].query: $name is allowed only inside a quoted label value"),
        ("[{prometheus: 'http://a', query: 'up{a=\"$pod\"}', max: 1}]", "[0].query: unknown placeholder $pod"),
        ("[{alertmanager: 'http://a'}]", "[0]: the alert matchers are missing"),
        ("[{alertmanager: 'http://a', matchers: [page]}]", "[0].matchers[0]: 'page' is not a valid matcher"),
        ("[{http: 'ftp://a/4711'}]", "[0].http: invalid URL (value redacted)"),
        ("[{http: 'http://a', headers: {Host: b}}]", "[0].headers: the Host header is managed by the HTTP client: remove it from `headers`"),
        ("[{http: 'http://a', headers: {'a b': c}}]", "[0].headers: 'a b' is not a valid header name"),
        ('[{http: "http://a", headers: {X-Key: "hunter2\\n"}}]', "[0].headers: X-Key must be 1 to 8000 ASCII"),
        ("[{prometheus: 'http://a', query: up, min: 1, sigv4: eu-west-1, bearer: b}]", "[0].sigv4: use only one"),
        ('[{http: "http://a", bearer: "open\\nsesame"}]', "[0].bearer: a token must contain only ASCII characters, without spaces"),
    ],
    "observe": [
        ('{listen: "9105"}', ".listen: 127.0.0.1:9105"),
        ('{listen: "0.0.0.0:9105"}', ".listen: so a token is required: set `observe.token`"),
        ('{listen: "0.0.0.0:9105", token: hunter2}', ".token: the token is shorter than 16"),
    ],
    "owner_labels": [("[team=shop]", ": 'team=shop' is not a label's key")],
    "notices": [
        ("[{use: apprise}]", "[0].with.urls: apprise requires the parameter urls"),
        ("[{use: apprise, with: {urls: {a: hunter2}}}]", "[0]: urls: expected a list, such as"),
        ("[{use: apprise, with: {urls: [hunter2]}}]", "[0]: urls[0] is not a valid URL (value redacted)"),
        ("[{use: apprise, on: [stuk], with: {urls: ['json://h']}}]", "[0].on[0]: must be 'requested'"),
    ],
    "monkeys[0]": [("{name: a, use: chaso, on: kubernetes, schedule: {every: 2h}}", ": unknown monkey 'chaso'; did you mean chaos?")],
    "monkeys[2].name": [("pods", ": two monkeys are named pods")],
    "monkeys[0].hold": [("13h", ": must be at most 12 h")],
    "monkeys[0].schedule": [
        ("2h", (": must be a mapping of keys to values (When the monkey runs); "
               "for example, set `schedule: {every: 2h}`")),
        ('{every: 6h, between: "01:00-05:00"}', ": the schedule would never run: no scheduled run falls within the `between` window"),
        ('{cron: "0 9 30 feb *"}', ": the schedule would never run: the `cron` expression specifies a nonexistent date"),
        ('{cron: "0 8 * * 1-5"}', ".cron: cron implementations number the days differently; use names such as mon-fri"),
        ('{cron: "0 0 1 * mon"}', ".cron: sets both a day of the month and a weekday, which is ambiguous"),
        ('{cron: "@reboot"}', ".cron: '@reboot' must have 5 fields (minute hour day month weekday), but has 1"),
        ('{cron: "@every day"}', ".every: 'day' is not a valid duration"),
        ('{cron: "5-1 * * * *"}', ".cron: minute range '5-1' ends before it starts"),
        ("{after: rollout, jitter: 5m}", ": to wait after a rollout, set `rest: 5m`"),
        ("{every: 2h, rest: 5m}", ": `rest` (the delay after a rollout) requires `after: rollout`"),
    ],
    "monkeys[2].schedule": [("{after: rollout}", ".after: running after a rollout is supported only on Kubernetes, not on aws")],
    "monkeys[0].select": [
        ("{labels: 'a in (b'}", ".labels: unable to parse"),
        ("{names: [shop/web]}", ".names[0]: 'shop/web' matches nothing; use only the name"),
        ("{owners: [deploy]}", ".owners: 'deploy' is not a known owner kind; did you mean Deployment?"),
    ],
    "monkeys[2].select": [
        ("{namespaces: [shop]}", ".namespaces: namespaces are supported only on kubernetes; on aws, use regions"),
        ("{labels: 'app: web'}", ".labels: use key=value"),
        ("{regions: [eu-west]}", ".regions[0]: eu-west is not listed in platforms.aws; available: eu-west-1"),
        ("{regions: [eu-west-1a]}", ".regions[0]: did you mean eu-west-1?"),
    ],
    "monkeys[3].select": [
        ("{labels: app=a}", ".labels: proxies have no labels; use `names` instead"),
        ("{endpoints: [127.0.0.1]}", ".endpoints[0]: did you mean 127.0.0.1:8474?"),
    ],
    "monkeys[0].fault": [("pod-evict", ": unknown key; plug-in parameters belong under `with`; available: name, ")],
    "monkeys[0].with": [
        ("{fault: pod-evict, hold: 1m}", ".hold: unknown parameter of chaos; move this key up one level, out of `with`"),
        ("{fualt: pod-evict}", ".fualt: unknown parameter of chaos; did you mean fault?"),
        ("{fault: pod-evikt}", ".fault: unknown fault 'pod-evikt'; did you mean pod-evict?"),
        ("{fault: pod-evict, params: {grase: 5}}", ".params.grase: pod-evict has no parameter grase; did you mean grace?"),
        ("{faults: [{fault: pod-evict}, {fault: node-cordon, params: {drain: 1}}]}", ".faults[1].params.drain: available: none"),
        *(
            (f"{{fault: {fault}, params: {{{params}}}}}", f".params{key}: {fault}: {mistake}")
            for fault, params, key, mistake in (
                ("pod-delete", "grace: 0.5s", ".grace", "grace is '0.5s'; use a whole number of seconds"),
                ("node-drain", "grace: -1", ".grace", "grace is -1; use"),
                ("zone-outage", "max_percent: 34%", ".max_percent", "max_percent is '34%'; use"),
                ("cpu-hog", "millicores: 1", ".millicores", "millicores is 1; use"),
                ("memory-hog", "megabytes: 1Gi", ".megabytes", "megabytes is '1Gi'; use"),
                ("container-kill", "container: 1", ".container", "container is 1; use a string"),
                ("pod-failure", "image: ''", "", "image '' is empty"),
                ("exec", "argv: sync", ".argv", "argv is 'sync'; use a list"),
                ("network-partition", "direction: in", ".direction", "direction is 'in'; use"),
                ("node-taint", "effect: noschedule", ".effect", "effect is 'noschedule'; use"),
                ("scale-down", "to: few", "", "to: "),
                ("dns-fault", "to: 'a b'", "", "`to` must be a valid host name, got 'a b'"),
                ("config-fault", "change: empty", ".key", "the parameter key is missing"),
                ("secret-fault", "key: a, change: drop", ".change", "change is 'drop'; use"),
                ("secret-fault", "key: a, change: dns", ".change", "change is 'dns'; use set, remove or empty"),
            )
        ),
    ],
    "monkeys[3].with": [
        ("{latency: 60001}", ".latency: proxy-latency: latency is 60001; use a whole number of milliseconds from 0 to 60000"),
        ("{probe: /health}", ".probe: proxy-latency has no parameter probe"),
    ],
    "monkeys[2].with.fault": [("node-cordon", ": node-cordon requires kubernetes, but this monkey's platform is aws; available: ")],
    "immune": [
        ("{after_rollout: 5m, hook: {url: 'ftp://ci/sesame'}}", ".hook.url: invalid URL"),
        ("{after_rollout: 5m, hook: {url: 'http://ci', bearer: 'open sesame'}}", ".hook.bearer: without spaces"),
        ("{after_rollout: 5m, hook: {url: 'http://ci', bearer: sesame, headers: {Authorization: a}}}", ".hook.bearer: are conflicting authentication methods"),
        ("{hook: {url: 'http://ci'}}", ".hook: the hook would never be called; add `after_rollout: 10m`"),
        ("{watch: [{name: a, steady_state: [{workload: a/b}]}]}", ".watch: add `after_rollout: 10m`"),
        ("{after_rollout: 5m, watch: [{name: a, steady_state: []}]}", ".watch[0].steady_state: must not be empty"),
        ("{after_rollout: 5m, watch: [{name: a, steady_state: [{node_pressure: true}]}]}", ".watch[0].steady_state[0]: node probes cannot be used here"),
        ("{after_rollout: 5m, watch: [{name: a, steady_state: [{workload: a/b}]}, {name: a, steady_state: [{workload: a/b}]}]}", ".watch[1].name: two entries"),
    ],
    "monkeys[0].stages": [
        ("{steps: []}", ": list at least one"),
        ("{steps: [0]}", ".steps[0]: 0 is not a valid step: use a number of targets such as 1"),
        ("{steps: [5%, 1%]}", ": smaller than the previous one"),
    ],
    "monkeys[0].segment": [
        ("{percent: 10, zones: [a]}", ": (found zones and percent)"),
        ("{percent: 101}", ".percent: must be at most 100"),
        ("{zones: [a], salt: x}", ": `salt` requires `percent`"),
        ("{version: two}", ".version: must match the regular expression ^([^="),
    ],
    "monkeys[2].segment": [("{namespaces: [a]}", ".namespaces: `segment.namespaces` is not supported on aws")],
    "monkeys[0].approval": [
        ("", ": is empty: set a value or remove the key (`approval: {}` uses the defaults)"),
        ("{expires: 59s}", ".expires: must be at least 1 min "),
    ],
    "monkeys[2].approval": [("{}", ": approval is not supported on aws, because approvals rely on Kubernetes annotations")],
    "monkeys[0].announce": [("15m", ": `announce` cannot be combined with `approval`")],
    "monkeys[1].announce": [
        ("", ": is empty"),
        ("59s", ": must be at least 1 min"),
        ("25h", ": must be at most 1 d"),
    ],
    "monkeys[2].announce": [("15m", ": `announce` is not supported on aws")],
    "monkeys[0].judge": [
        ("{prometheus: 'http://p:9090'}", ": at least one metric is required"),
        ("{prometheus: 'http://p:9090', metrics: [{name: a}]}", ".metrics[0].query: the query is missing"),
        (
            "{prometheus: 'http://p:9090', metrics: [{name: a, query: 'sum(errors_total{pod=~\"$members\"})'}]}",
            ".metrics[0].query: errors_total is a counter",
        ),
        (JUDGE + "weights: {b: 2}}", ".weights.b: no metric or group has this name"),
        (JUDGE + "weights: {a: 0}}", ".weights: all weights are 0"),
        (
            JUDGE + "stop_score: 96}",
            ".stop_score: less than `pass_score`",
        ),
    ],
    "monkeys[2].judge": [
        (CLOUD_JUDGE.replace("$members", "i-1") + "every: 1m}", ".metrics[0].dimensions: one dimension's value must contain $members"),
        (CLOUD_JUDGE + "every: 90s}", ".every: must be a whole number of minutes for CloudWatch"),
        (CLOUD_JUDGE + "control: [web]}", ".every: a fault lasting 300 s yields too few samples"),
    ],
    "monkeys[0].each_group": [
        ("{mean: soon}", ".mean: 'soon' is "),
        ("{mean: 5d, min: 3 working days}", ": "),
        ("{mean: 2d, min: 5d}", ": "),
    ],
}  # fmt: skip
"""By key: a wrong value, and what is reported below that key."""


@pytest.mark.slow
@pytest.mark.parametrize("key", MISTAKES)
def test_a_mistake_is_reported_at_its_key_with_what_to_write(tmp_path: Path, key: str) -> None:
    for value, expected in MISTAKES[key]:
        below, _, message = expected.partition(": ")
        lines = mistakes_with(tmp_path, {key: value})
        assert [line for line in lines if line.startswith(f"{key}{below}: ") and message in line], (value, lines)
        for secret in ("4711", "sesame", "hunter2"):
            assert secret not in "".join(lines)


@pytest.mark.parametrize(
    ("judge", "every", "hold"),
    [(CLOUD_JUDGE, "5m", "15m"), (CLOUD_JUDGE, "5m", "5s"), (JUDGE, "15s", "5s")],
    ids=["cloudwatch-15m", "cloudwatch-5s", "prometheus-5s"],
)
def test_hint_for_too_few_samples_gives_valid_config(tmp_path: Path, judge: str, every: str, hold: str) -> None:
    def mistakes(every: str = every, hold: str = hold) -> list[str]:
        return mistakes_with(tmp_path, {"monkeys[2].judge": f"{judge}every: {every}}}", "monkeys[2].hold": hold})

    (mistake,) = mistakes()
    assert mistake.startswith("monkeys[2].judge.every: ")
    ((key, value),) = re.findall(r"`(every|hold)\D+(\d+[sm])", mistake)
    assert mistakes(**{key: value}) == []


@pytest.mark.parametrize(
    ("use", "platforms"),
    [("chaos", "kubernetes"), ("resilience", "kubernetes")],
)
def test_monkey_without_a_fault_for_aws_is_a_mistake_in_on(tmp_path: Path, use: str, platforms: str) -> None:
    monkey = f"{{name: late, use: {use}, on: aws, schedule: {{every: 2h}}}}"
    (mistake,) = mistakes_with(tmp_path, {"monkeys[2]": monkey})
    assert mistake.startswith(f"monkeys[2].on: the {use} monkey has no default fault for aws; set `on` to {platforms},")


@pytest.mark.slow
def test_only_runs_with_a_time_can_be_announced_and_only_to_somebody(tmp_path: Path) -> None:
    (mistake,) = mistakes_with(tmp_path, {"monkeys[1].schedule": "{after: rollout}"})
    assert mistake.startswith("monkeys[1].announce: a run triggered by a rollout cannot be announced in advance")
    (mistake,) = mistakes_with(tmp_path, {"notices[1].on": "[stuck]"})
    assert mistake.startswith("monkeys[1].announce: no notifier is configured to send announcements")


NOT_OUR_WORDS = re.compile(
    r"[Ii]nput should|[Vv]alue error|[Aa]ssertion|valid (string|integer|number|boolean|list|tuple|dict|set)"
    r"|object is not|\n|datetime\.|timedelta|pydantic|<class|NoneType|__|\[type="
)
"""What pydantic and Python say in words of their own."""
REPORTED = re.compile(r"(\S+simian\.yaml:\d+|[^ :]+): \S")


WRONG_VALUES = (None, True, -1, 3.5, "", " ", "x" * 5000, "a\n", [[]], {"x": 1}, "\x00")


@pytest.mark.slow
@pytest.mark.parametrize("value", WRONG_VALUES, ids=lambda value: repr(value)[:9])
def test_whatever_stands_at_all_keys_is_reported_in_plain_words(tmp_path: Path, value: Any) -> None:
    keys = list(keys_of_single_values(complete_config()))
    lines = mistakes_with(tmp_path, dict.fromkeys(keys, json.dumps(value)))
    assert [line for line in lines if NOT_OUR_WORDS.search(line) or not REPORTED.match(line)] == []
    assert len(lines) > len(keys) / 3
