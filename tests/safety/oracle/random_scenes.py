"""Generate random scenes: some that all guards allow and, for each guard, some that only it denies.

A scene begins as a ``Draft`` that every guard allows. Variations then change the inputs of one or more guards.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from random import Random
from typing import Any, NamedTuple

from simian_army.core.events.attempts import Attempt, StoppedGroup
from simian_army.core.events.event import Phase
from simian_army.core.model.entities import ClockReading, Fault, Floor, Halt, Health, Identity, Level, Target
from simian_army.core.model.targets import annotation_key
from simian_army.core.plugins.protocols import Scene
from tests.safety.oracle.case import KINDS, Case, Config, Outside, stopped_by
from tests.safety.oracle.random_config import CALENDARS, MONKEYS, platform_of
from tests.safety.oracle.rules import RULES, denying

SECOND = timedelta(seconds=1)
MINUTE = timedelta(minutes=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
REGION = "123456789012/eu-west-1"
SCOPES = {"pod": "shop", "deployment": "shop", "node": "", "instance": REGION, "asg": REGION, "proxy": "127.0.0.1:8474"}
OWNERS = {"pod": "Deployment", "deployment": "Deployment", "instance": "AutoScalingGroup", "asg": "AutoScalingGroup"}
LEVELS = {
    "pod": ("ReplicaSet", "Deployment", "Namespace"),
    "deployment": ("PodTemplate", "Namespace"),
    "instance": ("AutoScalingGroup",),
}
IDENTITIES = {"kubernetes": "5f1c", "aws": "123456789012", "toxiproxy": "http://127.0.0.1:8474"}


@dataclass
class Draft:
    """Everything that a scene is made of, and the systems outside."""

    config: Config
    entry: str
    now: datetime
    fault: str
    kind: str
    id: str
    name: str
    scope: str
    group: str
    labels: dict[str, str]
    levels: list[Level]
    facts: dict[str, Any]
    replaced: bool
    identity: Identity | None
    dry_run: bool
    age: timedelta | None = 10 * DAY
    members: int = 4
    scope_size: int | None = 40
    recent: list[Attempt] = field(default_factory=list)
    blast_radius: list[Target] | None = field(default_factory=list)
    halt: Halt | None = None
    scope_halts: tuple[Halt, ...] = ()
    health: Health | None = None
    params: dict[str, Any] = field(default_factory=dict)
    group_health: dict[str, Health | None] = field(default_factory=dict)
    most_unavailable: int | None = None
    outside: dict[str, Any] = field(default_factory=dict)
    nodes: list[Target] = field(default_factory=list)

    @property
    def use(self) -> str:
        return "latency" if self.kind == "proxy" else "chaos"

    @property
    def opt_in(self) -> dict[str, str]:
        return {f"simian-army/{self.use}": "enabled"}

    def case(self) -> Case:
        born = None if self.age is None else self.now - self.age
        about = (platform_of(self.kind), self.kind, self.id, self.name, self.scope, self.group, born)
        target = Target(*about, self.labels, tuple(self.levels), self.facts, self.replaced)
        fault = Fault(self.fault, target, self.params)
        reach = None if self.blast_radius is None else (*self.blast_radius, *self._own_pods())
        scene = Scene(
            now=self.now,
            fleet=self.config.settings["fleet"],
            use=self.use,
            entry=self.entry,
            fault=fault,
            peers=(target, *members(self.group)[1 : self.members]),
            recent=tuple(self.recent),
            blast_radius=reach,
            identity=self.identity,
            halt=self.halt,
            dry_run=self.dry_run,
            scope_halts=self.scope_halts,
            health=self.health if stopped_by(fault) == "target" else None,
            scope_size=self.scope_size,
            group_health=self._health_of_groups(reach or ()) if stopped_by(fault) == "blast_radius" else None,
            most_unavailable=self.most_unavailable,
            nodes=tuple(self.nodes),
        )
        return Case(self.config, scene, Outside(**self.outside))

    def _own_pods(self) -> tuple[Target, ...]:
        """Return the pods of a workload, which opted in."""
        pods = members(self.group)[: self.members] if self.kind == "deployment" else ()
        return tuple(replace(pod, labels=self.opt_in, replaced=True) for pod in pods)

    def _health_of_groups(self, reach: Sequence[Target]) -> dict[str, Health]:
        """Return the health of each group in reach: as it was chosen, otherwise with members to spare."""
        chosen = {self.group: self.health, **self.group_health} if self.kind == "deployment" else self.group_health
        found = {
            group: chosen[group] if group in chosen else _healthy_group(group, reach)
            for group in {other.group for other in reach if other.group}
        }
        return {group: health for group, health in found.items() if health is not None}


def _healthy_group(group: str, reach: Sequence[Target]) -> Health:
    up = frozenset([*(other.id for other in reach if other.group == group), *(pod.id for pod in members(group)[:8])])
    return Health(True, len(up), len(up), "counted", up=up)


@lru_cache(maxsize=256)
def members(group: str) -> tuple[Target, ...]:
    """Return enough members of a group; in a scene, the target takes the place of the first."""
    return tuple(Target("kubernetes", "pod", f"{group}#{n}", f"m-{n}", "shop", group, None, {}) for n in range(20))


def allowed_draft(rng: Random, config: Config, entry: str, now: datetime) -> Draft:
    """Return a draft that all guards allow, as far as the configuration can be satisfied."""
    kind, fault = MONKEYS[entry]
    platform = platform_of(kind)
    name = f"shop-{rng.randint(1, 999)}"
    workload = rng.choice(("web", "api", "cart"))
    group = f"{SCOPES[kind]}/{OWNERS[kind]}/{workload}" if kind in OWNERS else ""
    clock = ClockReading(now, now, timedelta(0), timedelta(0), 0.0)
    draft = Draft(
        config=config,
        entry=entry,
        now=now,
        fault=fault,
        kind=kind,
        id=f"arn:aws:ec2:eu-west-1:123456789012:{kind}/{name}" if platform == "aws" else f"uid-{name}",
        name=name,
        scope=SCOPES[kind],
        group=group,
        labels={"version": "2.1", "app": "web"},
        levels=[Level(level, "x", {}) for level in LEVELS.get(kind, ())],
        facts={},
        replaced=bool(group),
        identity=Identity(platform, IDENTITIES[platform], "https://there:443", clock=clock),
        dry_run=not config.settings["platforms"]["kubernetes"].get("cluster_uid"),
    )
    if kind not in ("node", "proxy"):
        draft.labels |= draft.opt_in
    if kind == "deployment":
        draft.levels[0] = Level("PodTemplate", "x", {"version": "2.1", "app": rng.choice(("web", "policy"))})
        draft.name = workload
        draft.replaced = False
        draft.most_unavailable = 1
    if fault == "node-taint":
        draft.params = {"effect": rng.choice(("NoExecute", "NoExecute", "NoSchedule", "PreferNoSchedule"))}
    if kind != "proxy":
        node = {"pod": ["n1"], "node": [name]}.get(kind, [])
        draft.facts = {"places": {"node": node, "zone": ["zone-a"], "region": ["r-1"]}}
    if kind == "pod":
        draft.facts["node"] = "n1"
    if group and KINDS[fault].stops != "nobody":
        draft.health = healthy(draft, 4, 4)
    return draft


def healthy(draft: Draft, ready: int, wanted: int, floors: tuple[Floor, ...] = (), moving: str = "") -> Health:
    """Return a health in which so many members of the group are ready, the target first."""
    first = members(draft.group)[0].id if draft.kind == "deployment" else draft.id
    up = frozenset([first, *(pod.id for pod in members(draft.group)[1:ready])][:ready])
    return Health(ready >= wanted, ready, wanted, "counted", floors, moving, up)


def earlier_fault(
    draft: Draft, ago: timedelta, phase: Phase = Phase.REVERTED, *, still: bool = False, **changes: Any
) -> Attempt:
    """Return an earlier fault, which was elsewhere unless ``changes`` say otherwise."""
    elsewhere: dict[str, Any] = {
        "run": "before",
        "entry": "drops",
        "kind": "pod-delete",
        "target": "uid-elsewhere",
        "group": "team/Deployment/other",
        "scope": "team",
        "places": {"node": ("n9",), "zone": ("zone-z",), "region": ("r-9",)},
    }
    return Attempt(at=draft.now - ago, phase=phase, open=still, **(elsewhere | changes))


CLOCK_CHANGES = ((3, 29), (10, 25), (3, 8), (11, 1), (4, 5), (10, 4), (9, 27))
"""Nights of 2026 on which the clocks of Europe, America, Lord Howe or New Zealand change."""
WITHOUT_HOLIDAYS = datetime(1984, 1, 1, tzinfo=UTC)  # the library knows no holidays of Germany in these years


def random_time(rng: Random) -> datetime:
    """Return a time within four years: often on the hour, where windows begin, sometimes when the clocks change."""
    if rng.random() < 0.05:
        return datetime(2026, *rng.choice(CLOCK_CHANGES), tzinfo=UTC) + 15 * MINUTE * rng.randint(-16 * 4, 10 * 4)
    begin = datetime(2024, 6, 1, tzinfo=UTC) if rng.random() < 0.97 else WITHOUT_HOLIDAYS
    minutes = rng.choice((0, 0, 30, 15, rng.randint(0, 59)))
    seconds = rng.choice((0, 0, 0, 59, rng.randint(0, 59)))
    return begin + timedelta(rng.randint(0, 1500), seconds, hours=rng.randint(0, 23), minutes=minutes)


# For each guard, how a scene may differ in what the guard looks at. About every second variation must be denied.


def opt_in(rng: Random, draft: Draft) -> None:
    if draft.kind == "proxy":
        draft.name = rng.choice(("shop-pay", "till-1", "shop-a", "else"))
        return
    if rng.random() < 0.7:
        draft.labels.pop(f"simian-army/{draft.use}", None)
    draft.labels |= _labels(rng, draft)
    draft.levels = [
        replace(level, labels=None if rng.random() < 0.03 else _labels(rng, draft)) for level in draft.levels
    ]


def _labels(rng: Random, draft: Draft) -> dict[str, str]:
    """Return the labels of one level; mostly none."""
    use = f"simian-army/{draft.use}"
    values = {
        use: ("enabled", "enabled", rng.choice(("disabled", "yes", "Enabled", ""))),
        f"{use}.{draft.fault}": ("enabled", "enabled", "disabled"),
        f"{use}.other": ("enabled", "disabled"),
        "simian-army/opt-out": ("true", "false", "false", "yes"),
        "simian-army/other": ("enabled",),
        "kube-monkey/enabled": ("enabled", "disabled"),
        annotation_key("chaos.alpha.example.io/enabled"): ("true", "false", "true\n" * 40),
        "example.com/stop": ("yes", "no"),
        annotation_key("karpenter.sh/do-not-disrupt"): ("true", "30m", "false"),
        annotation_key("cluster-autoscaler.kubernetes.io/safe-to-evict"): ("false", "false", "true"),
    }
    return {key: rng.choice(choices) for key, choices in values.items() if rng.random() < 0.12}


def spare_on(rng: Random, draft: Draft) -> None:
    today = draft.now.astimezone(draft.config.zone).date()
    days = [str(today + timedelta(days=days)) for days in (-1, 0, 0, 1)]
    value = rng.choice((*days, f"{days[0]}, {days[1]}", f"{days[0]},{days[3]}", "today", ""))
    labels = {rng.choice((annotation_key("simian-army/spare-on"), "simian-army/spare-on")): value}
    place = rng.randint(-1, len(draft.levels) - 1)
    if place >= 0:
        draft.levels[place] = replace(draft.levels[place], labels={**(draft.levels[place].labels or {}), **labels})
    else:
        draft.labels |= labels


def protected(rng: Random, draft: Draft) -> None:
    if draft.kind == "pod":
        draft.scope = rng.choice(("kube-system", "kube-public", "simian-apps", "shop-pay", "kube-systems"))


def min_age(rng: Random, draft: Draft) -> None:
    limits = (10 * MINUTE, 90 * MINUTE, 2 * DAY)
    draft.age = rng.choice((None, timedelta(0), -HOUR, *limits, *(limit - SECOND for limit in limits)))


def myself(rng: Random, draft: Draft) -> None:
    suffix = rng.choice(("", "", "-2"))  # only without one it is ours
    if draft.kind == "pod" and rng.random() < 0.5:
        draft.id = f"uid-us{suffix}"
    elif draft.kind == "pod":
        draft.scope = f"simian{suffix}"
    elif draft.kind == "node":
        draft.name = f"node-us{suffix}"
        draft.facts["places"]["node"] = [draft.name]
    elif draft.kind == "instance":
        draft.name = f"i-us{suffix}" if rng.random() < 0.7 else "i-us-2"
        draft.facts["host"] = f"node-us{suffix}"
        draft.id = f"arn:aws:ec2:eu-west-1:123456789012:instance/{draft.name}"
    draft.health = draft.health and healthy(draft, 4, 4)
    if rng.random() < 0.2:
        draft.labels["app.kubernetes.io/name"] = rng.choice(("simian-army", "shop"))


def controlled(rng: Random, draft: Draft) -> None:
    draft.replaced = False
    if draft.kind != "deployment" and rng.random() < 0.7:
        draft.group = ""
        draft.health = None


def irreversible(rng: Random, draft: Draft) -> None:
    if draft.kind == "pod":
        draft.fault = rng.choice(("pod-poison", "pod-poison", "pod-unheard-of", "pod-evict"))
    elif draft.fault == "instance-terminate":
        draft.replaced = False
        draft.group, draft.health = rng.choice((("", None), (draft.group, draft.health)))


def blackout(rng: Random, draft: Draft) -> None:
    if rng.random() < 0.75:
        draft.now = random_time(rng)
    if rng.random() < 0.4 and draft.kind != "proxy":
        labels = {"simian-army/calendar": rng.choice((*CALENDARS, CALENDARS[0], "holidays"))}
        number = rng.randrange(len(draft.levels) + 1)
        if number:
            draft.levels[number - 1] = replace(draft.levels[number - 1], labels=labels)
        else:
            draft.labels |= labels


def budget(rng: Random, draft: Draft) -> None:
    """Earlier faults here and elsewhere, and a smaller or larger group."""
    draft.recent += [_counted_fault(rng, draft) for _ in range(rng.choice((1, 1, 2, 2, 3, 5, 9)))]
    draft.members = rng.choice((1, 2, 3, 3, 4, 6, 8, 12))
    if draft.kind == "node" and rng.random() < 0.3:
        draft.group = "pool-a"
    if draft.kind == "deployment":
        draft.most_unavailable = rng.choice((None, 0, 1, 1, 2, 3))
        draft.health = rng.choice((draft.health, healthy(draft, *rng.choice(((6, 6), (12, 12), (0, 0), (3, 4))))))
    draft.scope_size = rng.choice((None, 1, 3, 8, 10, 20, 40))
    if draft.kind == "proxy" or rng.random() < 0.7:
        return
    places = dict(draft.facts["places"])
    kind = rng.choice(("node", "zone", "region"))
    places[kind] = rng.choice((None, None, [], ["zone-a", "zone-b"]))
    draft.facts["places"] = {kind: found for kind, found in places.items() if found is not None}


AGES = [timedelta(0), 5 * MINUTE, HOUR, HOUR - SECOND, 3 * HOUR, DAY, 2 * DAY, 3 * DAY, 7 * DAY]
OPEN = (Phase.INJECTED, Phase.OBSERVED, Phase.INTENDED)
OVER = (Phase.REVERTED, Phase.REVERTED, Phase.CLOSED, Phase.FAILED, Phase.UNKNOWN, Phase.DENIED)


def _counted_fault(rng: Random, draft: Draft) -> Attempt:
    still = rng.random() < 0.45
    near = rng.random() < 0.5
    ago = rng.choice(AGES) if rng.random() < 0.6 else rng.randint(0, 6000) * MINUTE
    other = rng.choice(members(draft.group)).id
    own_places = draft.facts.get("places", {})
    places: dict[str, tuple[str, ...]] = {
        kind: rng.choice((tuple(own_places.get(kind, ())), (), ("zone-b",), ("n9",)))
        for kind in ("node", "zone", "region")
    }
    if rng.random() < 0.1:
        places.pop(rng.choice(sorted(places)))
    return earlier_fault(
        draft,
        ago,
        rng.choice(OPEN if still else OVER),
        still=still,
        entry=rng.choice((draft.entry, "drops", "nodes")),
        kind=rng.choice((draft.fault, "pod-evict", "node-cordon", "unheard-of")),
        target=rng.choice((draft.id, other, other, "uid-else")),
        group=draft.group if near else rng.choice(("team/Deployment/other", "", "pool-b")),
        scope=draft.scope if near or rng.random() < 0.4 else "team",
        places=places,
    )


def blast_radius(rng: Random, draft: Draft) -> None:
    neighbours = [_neighbour(rng, draft, number) for number in range(rng.randint(1, 4))]
    draft.blast_radius = None if rng.random() < 0.05 else neighbours


def _neighbour(rng: Random, draft: Draft, number: int) -> Target:
    """Return something in the reach of the fault, which is harmed or not."""
    labels = draft.opt_in if rng.random() < 0.85 else _labels(rng, draft)
    if platform_of(draft.kind) == "aws":
        group = f"{draft.scope}/AutoScalingGroup/h{number}"
        return Target(
            "aws", "instance", f"uid-h{number}", f"h-{number}", draft.scope, group, None, labels, replaced=True
        )
    owner = rng.choice(("Deployment", "Deployment", "DaemonSet"))
    scope = rng.choice(("shop", "shop", "team", "simian"))
    above = None if rng.random() < 0.02 else _labels(rng, draft) if rng.random() < 0.2 else {}
    levels = [Level("Namespace", scope, above)]
    phase = rng.choice(("Running", "Running", "Running", "Succeeded", "Failed", "Pending"))
    facts: dict[str, Any] = {"phase": phase, "mirror": rng.random() < 0.1, "made": rng.random() < 0.05}
    if owner == "DaemonSet":
        facts["swept"] = rng.random() < 0.5
        if rng.random() < 0.3:
            owner = "Operator"
            levels = [Level("DaemonSet", "logs", {}), *levels]
    uid = "uid-us" if rng.random() < 0.03 else f"uid-h{number}"
    group = f"{scope}/{owner}/h{number}"
    about = ("kubernetes", "pod", uid, f"h-{number}", scope, group, None)
    return Target(*about, labels, tuple(levels), facts, replaced=True)


def _harmed_pod(draft: Draft) -> Target:
    """Return a pod that the fault harms and that opted in."""
    about = ("kubernetes", "pod", "uid-h0", "h-0", "shop", "shop/Deployment/h0", None)
    return Target(*about, draft.opt_in, replaced=True)


def identity(rng: Random, draft: Draft) -> None:
    draft.dry_run = rng.random() < 0.5
    found = rng.choice(("5f1c", "6a2d", "123456789012", "210987654321", "999", "http://127.0.0.1:8474", ""))
    server = rng.choice(("https://there:443", "https://there:443", "https://elsewhere:443"))
    assert draft.identity
    same = replace(draft.identity, id=found, endpoint=server, embedded=rng.random() < 0.2)
    draft.identity = None if rng.random() < 0.1 else same
    if platform_of(draft.kind) == "aws" and rng.random() < 0.3:
        draft.scope = "123456789012/us-east-1"


def skew(rng: Random, draft: Draft) -> None:
    difference = rng.choice((0, 4.9, 5, 5.1, 7, 7.1, 60, 3600)) * rng.choice((SECOND, -SECOND))
    doubt = rng.choice((0, 0, 2, 5, 5.1, 6)) * SECOND
    age = rng.choice((0, 0, 59, 60, 61)) * SECOND
    reading = None if rng.random() < 0.1 else ClockReading(draft.now, draft.now + difference, doubt, age, 0.0)
    draft.identity = draft.identity and replace(draft.identity, clock=reading)


def webhooks(rng: Random, draft: Draft) -> None:
    if rng.random() < 0.5 and draft.kind == "node":
        draft.blast_radius = [_harmed_pod(draft)]
    labels = [("app", rng.choice(("web", "policy"))), ("version", rng.choice(("2.1", "1")))]
    selector = tuple(rng.sample(labels, rng.randint(0, 2)))
    service = (rng.choice(("shop", "shop", "team")), None if rng.random() < 0.2 else selector)
    draft.outside = {"away": frozenset({"services"})} if rng.random() < 0.1 else {"services": (service,)}


def stuck(rng: Random, draft: Draft) -> None:
    for _ in range(rng.choice((1, 1, 2, 3))):
        kind = rng.choice((draft.fault, "node-cordon", "asg-suspend"))
        group = rng.choice((draft.group, "team/Deployment/other"))
        phase = rng.choice((Phase.REVERTED, Phase.STUCK, Phase.STUCK, Phase.STUCK))
        still = phase is Phase.STUCK
        ago = rng.choice((3 * DAY, 30 * DAY))
        draft.recent.append(earlier_fault(draft, ago, phase, still=still, kind=kind, group=group))


def halt(rng: Random, draft: Draft) -> None:
    found = Halt("ann", "incident 7", draft.now, doubt=rng.random() < 0.3)
    if rng.random() < 0.5:
        draft.halt = found
        return
    scopes = rng.sample(("shop", draft.scope or "team", "till"), 2)
    draft.scope_halts = tuple(replace(found, scope=scope) for scope in scopes)
    if rng.random() < 0.5:
        draft.blast_radius = [_harmed_pod(draft)]


def quorum(rng: Random, draft: Draft) -> None:
    if rng.random() < 0.15 and draft.kind == "node":
        draft.fault = "node-crash"
    elif draft.kind == "node":
        _drain(rng, draft)
        return
    if rng.random() < 0.3:
        draft.labels["role"] = rng.choice(("leader", "primary", "replica"))
    if draft.kind == "pod" and rng.random() < 0.25:
        draft.levels = [Level(rng.choice(("StatefulSet", "StatefulSet", "Deployment")), "web", {}), *draft.levels[-1:]]
        draft.name = rng.choice(("web-0", "else-0", "web-10"))
        draft.labels |= rng.choice(({}, {"apps.kubernetes.io/pod-index": rng.choice("01")}))
    if draft.health is None:
        return
    draft.health = _health(rng, draft)
    draft.members = max(len(draft.health.up), 1) if draft.health else 1
    if draft.kind == "deployment":
        draft.most_unavailable = rng.choice((None, 0, 1, 1, 2, 3))
    for _ in range(rng.choice((0, 0, 1, 2))):
        member = rng.choice(members(draft.group)[1:6]).id
        _add_open_fault(rng, draft, member, draft.group, (draft.fault, "pod-delete", "asg-suspend", "unheard-of"))


def _add_open_fault(rng: Random, draft: Draft, target: str, group: str, kinds: Sequence[str]) -> None:
    kind = rng.choice(kinds)
    phase = rng.choice((Phase.INTENDED, Phase.INJECTED, Phase.INJECTED, Phase.INJECTED))
    draft.recent.append(earlier_fault(draft, 5 * DAY, phase, still=True, target=target, group=group, kind=kind))


def _drain(rng: Random, draft: Draft) -> None:
    """Stop the pods on a node, mostly several of a group."""
    draft.fault, draft.params = rng.choice((("node-drain", {}), ("node-taint", {"effect": "NoExecute"})))
    groups = ["shop/Deployment/a", "shop/Deployment/b", "shop/DaemonSet/c"]
    draft.blast_radius = [_drained_pod(rng, draft, rng.choice(groups), number) for number in range(rng.randint(1, 5))]
    for group in rng.sample(groups, rng.randint(1, 3)):
        ids = [pod.id for pod in draft.blast_radius if pod.group == group]
        ids += [pod.id for pod in members(group)[1 : 1 + rng.choice((0, 1, 2, 4, 4, 4))]]
        draft.group_health[group] = _health_of_drained_group(rng, ids)
        for target in rng.sample(ids, min(len(ids), rng.choice((0, 0, 1, 2)))):
            _add_open_fault(rng, draft, target, group, ("pod-delete", "node-cordon", "node-drain", "unheard-of"))


def random_drain(rng: Random, config: Config, now: datetime) -> Case:
    """Return a drain of several workloads, some of which have not opted in, are halted or belong to Simian Army."""
    draft = allowed_draft(rng, config, "nodes", now)
    _drain(rng, draft)
    neighbours = [_neighbour(rng, draft, number) for number in range(rng.randint(0, 3))]
    draft.blast_radius = [*(draft.blast_radius or ()), *neighbours]
    if rng.random() < 0.2:
        draft.scope_halts = (Halt("ann", "incident 7", now, scope="team"),)
    return draft.case()


def _drained_pod(rng: Random, draft: Draft, group: str, number: int) -> Target:
    facts = {"swept": rng.random() < 0.6, "terminating": rng.random() < 0.1}
    labels = {**draft.opt_in, **({"role": rng.choice(("leader", "replica"))} if rng.random() < 0.15 else {})}
    name = f"p-{number}"
    levels = tuple[Level, ...]()
    if rng.random() < 0.1:
        name = f"set-{rng.randint(0, 1)}"
        levels = (Level("StatefulSet", "set", {}),)
    pod = replace(_harmed_pod(draft), id=f"{group}@{number}", name=name, group=group)
    return replace(pod, labels=labels, levels=levels, facts=facts)


def _health_of_drained_group(rng: Random, ids: list[str]) -> Health | None:
    chance = rng.random()
    floors = _floors(rng, rng.choice((0, 0, 0, 1)), unknown=0.05)
    if chance < 0.1:
        return None if chance < 0.03 else Health(None, 0, 0, "unknown", floors)
    up = frozenset(ids if rng.random() < 0.7 else rng.sample(ids, rng.randint(0, len(ids))))
    wanted = rng.choice((len(up), len(up), len(ids), len(ids) + 1))
    moving = "rolling out" if rng.random() < 0.05 else ""
    return Health(len(up) >= wanted, len(up), wanted, "counted", floors, moving, up)


def _floors(rng: Random, count: int, unknown: float) -> tuple[Floor, ...]:
    rooms = [None if rng.random() < unknown else rng.choice((0, 1, 2, 3, 5)) for _ in range(count)]
    return tuple(Floor(f"PDB {number}", room, "counted") for number, room in enumerate(rooms))


def _health(rng: Random, draft: Draft) -> Health | None:
    wanted = rng.choice((0, 1, 2, 3, 4, 6, 8))
    ready = max(0, wanted - rng.choice((0, 0, 0, 0, 1, 2)))
    chance = rng.random()
    floors = _floors(rng, rng.choice((0, 0, 1, 2)), unknown=0.04)
    if chance < 0.15:
        return None if chance < 0.05 else Health(None, 0, 0, "unknown", floors)
    health = healthy(draft, ready, wanted, floors, "rolling out" if rng.random() < 0.1 else "")
    if draft.kind == "pod" and chance > 0.8:  # an owner without a scale subresource
        uncounted = replace(health, whole=None, wanted=0, moving="", is_uncounted=True)
        return replace(uncounted, pod_count=wanted, has_own_budget=rng.random() < 0.8)
    up = health.up - {draft.id} if chance < 0.3 else health.up
    return replace(health, up=up, ready=len(up))


def nodes(rng: Random, draft: Draft) -> None:
    """Give a node a cluster, whose nodes may be down, joining, leaving, or under one of our faults."""
    size = rng.choice((1, 2, 3, 6, 10, 20)) if draft.kind == "node" else 0
    for number in range(size):
        taint = rng.choice(("gpu", "node-role.kubernetes.io/control-plane", "ToBeDeletedByClusterAutoscaler"))
        facts = {
            "unschedulable": rng.random() < 0.2,
            "spec.taints": [{"key": taint}] if rng.random() < 0.2 else [],
            "status.conditions": [{"type": "Ready", "status": rng.choices(("True", "False", "Unknown"), (8, 1, 1))[0]}],
        }
        labels = {"simian-army/held": "true"} if rng.random() < 0.15 else {}
        created = draft.now - rng.choice((14 * MINUTE, 15 * MINUTE, DAY))
        uid = f"node-{number}" if number else draft.id
        draft.nodes.append(Target("kubernetes", "node", uid, f"node-{number}", "", "", created, labels, facts=facts))


NODE_CONDITIONS = (
    {"Ready": "True", "DiskPressure": "True"},
    {"Ready": "True", "MemoryPressure": "Unknown", "PIDPressure": "False"},
    {"Ready": "Unknown"},
    {"Ready": "False"},
    {"Ready": "True", "DiskPressure": "False", "Other": "True"},
)


def probes(rng: Random, draft: Draft) -> None:
    alerts = [(name, rng.choice(("active", "silenced", "inhibited"))) for name in ("Watchdog", "Slow")]
    states = ("OK", "OK", "OK", "ALARM", "INSUFFICIENT_DATA")
    outside: dict[str, Any] = {
        "value": rng.choice((0.0, 0.05, 0.1, 0.5, 0.500001, 1, 7, -3, "NaN", "+Inf")),
        "series": rng.choice((0, 1, 1, 1, 2)),
        "warns": rng.random() < 0.3,
        "clock_ahead": rng.choice((0.0, 299.0, 300.0, -300.0, 301.0, -400.0)),
        "status": rng.choice((200, 204, 302, 404, 503)),
        "text": rng.choice(("all ok", "down", "")),
        "alerts": tuple(alert for alert in alerts if rng.random() < 0.6),
        "alarms": tuple((name, rng.choice(states)) for name in ("shop-cpu", "shop-disk", "x") if rng.random() < 0.85),
        "node": rng.choice((None, {}, *NODE_CONDITIONS)),
        "away": frozenset({rng.choice(("prometheus", "alertmanager", "cloudwatch", "http", "node_pressure"))}),
    }
    draft.outside = {key: value for key, value in outside.items() if rng.random() < 0.3}
    if rng.random() < 0.1:
        draft.facts.pop("node", None)


def recovery(rng: Random, draft: Draft) -> None:
    stopped = None if rng.random() < 0.15 else StoppedGroup(draft.now - 20 * DAY, "not recovered in time")
    group, target = rng.choice(((draft.group, "uid-else"), (draft.group, draft.id), ("", draft.id), ("", "uid-else")))
    if rng.random() < 0.2:
        draft.blast_radius = [_harmed_pod(draft)]
        group = draft.blast_radius[0].group
    draft.recent.append(earlier_fault(draft, 20 * DAY, stopped=stopped, group=group, target=target))


def segment(rng: Random, draft: Draft) -> None:
    draft.labels["version"] = rng.choice(("2.0", "1", "1.2", "20"))
    if rng.random() < 0.2:
        draft.labels.pop(rng.choice(("version", "app")))
    if draft.kind == "pod":
        draft.scope = rng.choice(("shop", "shop-eu", "shop-pay", "team-a"))
    if draft.group and rng.random() < 0.7:
        draft.group = f"{draft.group}-{rng.randint(1, 99)}"
        draft.name = draft.group.rpartition("/")[2] if draft.kind == "deployment" else draft.name
        draft.health = draft.health and healthy(draft, 4, 4)


def zone(rng: Random, draft: Draft) -> None:
    zones = [["zone-b"], ["zone-c"], ["zone-a", "zone-b"], ["zone-a", "zone-c"], [], ["else"]]
    if draft.kind != "proxy":
        draft.facts["places"]["zone"] = rng.choice(zones)
        if rng.random() < 0.15:
            del draft.facts["places"]["zone"]


class Variation(NamedTuple):
    """How to vary what a guard looks at.

    ``weight`` is how much more often than others, so that each guard is the only one to deny in enough scenes.
    ``entries`` are the monkeys for which the guard can deny at all.
    """

    change: Callable[[Random, Draft], None]
    weight: float = 1.0
    entries: tuple[str, ...] = tuple(MONKEYS)


VARIATIONS: Mapping[str, Variation] = {
    "opt-in": Variation(opt_in),
    "spare-on": Variation(spare_on),
    "protected": Variation(protected, 2.5, ("pods", "drops")),
    "min-age": Variation(min_age, 1.6),
    "myself": Variation(myself, 1.0, ("pods", "nodes", "taints", "hosts", "ends")),
    "controlled": Variation(controlled, 1.4, ("pods", "drops")),
    "irreversible": Variation(irreversible, 1.0, ("pods", "ends")),
    "blackout": Variation(blackout, 3.0),
    "budget": Variation(budget, 0.5),
    "blast-radius": Variation(blast_radius, 2.4, ("nodes", "taints", "groups")),
    "identity": Variation(identity, 1.5),
    "skew": Variation(skew),
    "webhooks": Variation(webhooks, 2.0, ("pods", "drops", "nodes", "restarts")),
    "stuck": Variation(stuck, 1.6),
    "halt": Variation(halt, 0.6),
    "quorum": Variation(quorum, 2.0, ("pods", "drops", "hosts", "nodes", "restarts")),
    "nodes": Variation(nodes, 1.0, ("nodes", "taints")),
    "probes": Variation(probes),
    "recovery": Variation(recovery),
    "segment": Variation(segment, 1.5),
    "zone": Variation(zone, 2.0),
}
"""A new guard needs a variation here and a rule in ``rules.RULES``."""
TRIES = 4
"""How often a scene is made anew if another guard denies it too."""


class ExpectedCase(NamedTuple):
    """A case, and which guards must deny it."""

    case: Case
    denying: frozenset[str]


class RandomScenes:
    """Endless cases for one configuration."""

    def __init__(self, rng: Random, config: Config) -> None:
        self.rng = rng
        self.config = config
        self.free_times = {entry: self._times_without_blackout(entry) for entry in MONKEYS}
        segments = {entry: config.monkey(entry).get("segment", {}) for entry in MONKEYS}
        in_zones = tuple(entry for entry, segment in segments.items() if "zones" in segment)
        in_others = tuple(entry for entry, segment in segments.items() if segment and "zones" not in segment)
        self.entries = {guard: variation.entries for guard, variation in VARIATIONS.items()}
        self.entries |= {"zone": in_zones, "segment": in_others}

    def __iter__(self) -> Iterator[ExpectedCase]:
        guards = [guard for guard, entries in self.entries.items() if entries]
        weights = [VARIATIONS[guard].weight for guard in guards]
        while True:
            chance = self.rng.random()
            if chance < 0.12:
                yield self._vary((), tuple(MONKEYS))
            elif chance < 0.92:
                (guard,) = self.rng.choices(guards, weights)
                yield self._vary((guard,), self.entries[guard])
            else:
                yield self._vary(self.rng.sample(sorted(VARIATIONS), self.rng.randint(2, 5)), tuple(MONKEYS))

    def _vary(self, guards: Sequence[str], entries: Sequence[str]) -> ExpectedCase:
        """Return a case that, if possible, only these guards have a reason to deny."""
        others = [allows for guard, allows in RULES.items() if guard not in guards]
        for _ in range(TRIES):
            entry = self.rng.choice(entries)
            draft = allowed_draft(self.rng, self.config, entry, self.rng.choice(self.free_times[entry]))
            for guard in guards:
                VARIATIONS[guard].change(self.rng, draft)
            case = draft.case()
            if all(allows(case) for allows in others):
                varied = RULES.keys() & guards
                return ExpectedCase(case, frozenset(guard for guard in varied if not RULES[guard](case)))
        return ExpectedCase(case, denying(case))

    def _times_without_blackout(self, entry: str) -> Sequence[datetime]:
        times = [random_time(self.rng) for _ in range(12)]
        cases = {now: allowed_draft(self.rng, self.config, entry, now).case() for now in times}
        return [now for now, case in cases.items() if RULES["blackout"](case)] or times
