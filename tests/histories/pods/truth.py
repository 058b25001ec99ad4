"""Draw a fault, and what really happens to each container during it. Nothing here imports the product.

All times are seconds after the injection.
"""

import random
from dataclasses import dataclass, field, replace
from math import inf

API = "api"
CALLER = "front"

RECOVERY_LIMIT = 300.0
"""The default of ``safety.recovery_limit``."""

HORIZON = 440.0
"""Nothing is simulated after this time, by which every verdict is due."""

FAULTS = ("evict", "kill", "delay")
OF_REPLACEMENT = ("never ready", "dying replacement")
HARMS = ("crash", "OOM kill", "liveness kill", "crash loop", "clean crash loop", *OF_REPLACEMENT, "all turn unready")
BACKGROUNDS = (
    "regular restarts",
    "old restarts",
    "clean exit",
    "new image",
    "resize with restart",
    "deleted pod",
    "replacement crashes once",
    "worker",
    "brief blip",
    "one pod turns unready",
)
"""What else happens to the pods. None of it is harm, or counts as a disturbance."""

DISTURBANCES = (
    "clock skew",
    "late lists",
    "broken watch",
    "resizes",
    "release",
    "scale-in",
    "scale-out",
    "takeover",
    "unreadable Events",
    "earlier crash",
    "recent restart",
    "old start-up crashes",
    "slow restarts",
    "restarting victims",
    "readiness blip",
    "dead pods",
    "kubelet eviction",
    "silent watch",
    "skewed API server",
)

RETEST = "retest"
"""The disturbance of a history whose containers still show the crashes of the run that it repeats."""

OLD = -86_400.0
"""When the pods from before the fault were created."""

BACK_OFF_RESET = 600.0
LONGEST_BACK_OFF = 300.0


@dataclass(frozen=True)
class History:
    """The outline of a history. ``build_world`` draws the details from ``seed``."""

    seed: int
    fault: str
    harm: str = ""
    harms_caller: bool = False
    background: str = ""
    disturbances: tuple[str, ...] = ()
    is_fixed: bool = False

    @property
    def is_harmless(self) -> bool:
        return self.is_fixed or not self.harm

    @property
    def first_run(self) -> History:
        return replace(self, disturbances=tuple(each for each in self.disturbances if each != RETEST), is_fixed=False)

    def retest(self, *, is_fixed: bool) -> History:
        return replace(self, disturbances=(*self.disturbances, RETEST), is_fixed=is_fixed)


@dataclass(frozen=True)
class Exit:
    """Something that ends the container's run at the time ``at``, unless that began after ``started_by``."""

    at: float
    cause: str
    code: int = 1
    started_by: float = inf

    @property
    def is_harm(self) -> bool:
        return self.cause in HARMS


@dataclass(frozen=True)
class Change:
    """A change of a container's spec: ``image``, ``memory`` (which requires a restart) or ``cpu`` (which does not)."""

    at: float
    what: str


@dataclass(frozen=True)
class Run:
    """One run of a container. ``exit`` is None if it outlasts the history."""

    started: float
    ready: float
    exit: Exit | None

    @property
    def ended(self) -> float:
        return self.exit.at if self.exit else inf


@dataclass
class Container:
    """A container, and all that is going to happen to it.

    From ``loop.at`` on, each run ends after ``lifetime`` seconds. It needs ``stop_takes`` seconds to stop after
    SIGTERM, and then exits with ``stop_code``. ``forgotten`` counts the runs before the first one in ``runs``. Its
    readiness probe fails from the start to the end of ``blip``.
    """

    name: str
    started: float
    startup: float
    stop_takes: float
    stop_code: int
    exits: list[Exit] = field(default_factory=list)
    changes: list[Change] = field(default_factory=list)
    loop: Exit | None = None
    lifetime: float = inf
    back_off: float = 0.0
    forgotten: int = 0
    blip: tuple[float, float] = (inf, inf)
    runs: list[Run] = field(default_factory=list)

    @property
    def is_quiet(self) -> bool:
        """True if the container has not exited before the fault."""
        return all(each.at >= 0 for each in (*self.exits, self.loop) if each)

    @property
    def is_victim(self) -> bool:
        return any(each.is_harm for each in self.exits)

    def is_ready(self, at: float) -> bool:
        return any(run.ready <= at < run.ended for run in self.runs) and not self.blip[0] <= at < self.blip[1]

    def simulate(self, deleted: float, pre_stop: float) -> None:
        """Fill in ``runs`` as the kubelet would, which restarts nothing in a deleted pod."""
        started = self.started
        back_off = self.back_off
        while started < min(deleted, HORIZON):
            end = self._next_exit(started, deleted + pre_stop)
            self.runs.append(Run(started, started + self.startup, end))
            if end is None:
                return
            if end.at - started > BACK_OFF_RESET or end.cause == "update":
                back_off = 0.0
            started = end.at + 0.6 + back_off
            back_off = min(LONGEST_BACK_OFF, 2 * back_off or 10.0)

    def _next_exit(self, started: float, sigterm: float) -> Exit | None:
        exits = [each for each in self.exits if each.at > started and started <= each.started_by]
        exits.append(Exit(sigterm + self.stop_takes, "deletion", self.stop_code))
        updates = [change.at for change in self.changes if change.at > started and change.what != "cpu"]
        exits += [Exit(at + self.stop_takes, "update", self.stop_code) for at in updates]
        if self.loop and started >= self.loop.at:
            exits.append(Exit(started + self.lifetime, self.loop.cause, self.loop.code))
        first = min(exits, key=lambda each: each.at)
        return first if first.at < HORIZON else None


@dataclass
class Pod:
    """A pod on a node whose clock is ``skew`` seconds ahead, and whose kubelet reports changes ``lag`` seconds late.

    If it ``is_evicted``, its kubelet stops it at the time ``deleted``, and the Pod object remains.
    """

    name: str
    workload: str
    created: float
    containers: list[Container]
    skew: float
    lag: float
    pre_stop: float
    template: str = "old"
    deleted: float = inf
    is_evicted: bool = False

    @property
    def ready(self) -> float:
        """When the pod first becomes ready, unless it is disturbed."""
        return max(container.started + container.startup for container in self.containers)


@dataclass
class World:
    """The pods of the target's workload and of its caller, and how well the agent can see them.

    - ``target``: the pod that is evicted or killed. ``hold``: the duration of a delay.
    - ``wanted``: the target workload's desired size, as pairs of a time and a count.
    - ``checked``: when the guards read that workload's pods.
    - ``listed``: when each workload's pods are first listed.
    - ``outage``: the start and end of a time in which the watches do not work.
    - ``silence``: the same for a time in which they deliver nothing, and report no error.
    - ``api_skew``: how many seconds the API server's clock is ahead.
    - ``taken_over``: when another process takes over the fault; 0 if none does.
    """

    history: History
    random: random.Random
    pods: list[Pod] = field(default_factory=list)
    target: Pod | None = None
    hold: float = 0.0
    wanted: list[tuple[float, int]] = field(default_factory=list)
    checked: float = 0.0
    listed: dict[str, float] = field(default_factory=dict)
    outage: tuple[float, float] = (inf, inf)
    silence: tuple[float, float] = (inf, inf)
    api_skew: float = 0.0
    taken_over: float = 0.0
    container_names: tuple[str, ...] = ("app",)

    def add_pod(self, workload: str, created: float, template: str = "old") -> Pod:
        draw = self.random
        containers = []
        for name in self.container_names:
            code = draw.choice((0, 0, 1, 137, 143))
            stop_takes = 30.0 if code == 137 else draw.uniform(0.1, 4)
            containers.append(Container(name, created + draw.uniform(0.5, 2), draw.uniform(1, 15), stop_takes, code))
        skew = draw.uniform(-5, 5) if "clock skew" in self.history.disturbances else 0.0
        pre_stop = draw.choice((0, 0, 5, 15))
        name = f"{workload}-{len(self.pods)}"
        pod = Pod(name, workload, created, containers, skew, draw.uniform(0.2, 1.2), pre_stop, template)
        self.pods.append(pod)
        return pod

    def survivors(self, workload: str) -> list[Pod]:
        pods = [pod for pod in self.pods if pod.workload == workload and pod is not self.target]
        return [pod for pod in pods if pod.created < 0 < pod.deleted]

    def quiet_containers(self) -> list[Container]:
        """Return one workload's surviving containers of one name, except those that have exited before the fault."""
        name = self.random.choice(self.container_names)
        pods = self.survivors(self.random.choice((API, CALLER)))
        containers = [container for pod in pods for container in pod.containers if container.name == name]
        return [each for each in containers if each.is_quiet]

    def replacement(self) -> Pod:
        return next(pod for pod in self.pods if pod.created > 0)

    def moment(self) -> float:
        """Return a time during the fault. Many fall into its first seconds, where the order is hardest to establish."""
        return self.random.uniform(0.05, self.random.choice((2, 8, 25)))


def draw_history(seed: int) -> History:
    draw = random.Random(f"outline {seed}")
    disturbances = sorted(draw.sample(DISTURBANCES, draw.choice((0, 0, 1, 1, 2))))
    harm = draw.choice(HARMS) if draw.random() < 0.5 else ""
    fault = "evict" if harm in OF_REPLACEMENT else draw.choice(FAULTS)
    background = draw.choice(BACKGROUNDS) if draw.random() < 0.6 else ""
    harms_caller = harm not in ("", *OF_REPLACEMENT) and draw.random() < 0.4
    return History(seed, fault, harm, harms_caller, background, tuple(disturbances))


def build_world(history: History) -> World:
    draw = random.Random(f"details {history.seed}")
    world = World(history, draw, container_names=draw.choice((("app",), ("app",), ("app", "proxy"))))
    replicas = draw.randint(2, 4)
    world.wanted = [(OLD, replicas)]
    for workload, count in ((API, replicas), (CALLER, draw.randint(1, 3))):
        for _ in range(count):
            world.add_pod(workload, OLD)
    world.checked = -draw.uniform(0.05, 0.5)
    world.listed[API] = draw.uniform(0.02, 0.3)
    world.listed[CALLER] = world.listed[API] + draw.uniform(0.02, 0.2)

    _inject(world)
    _add_background(world)
    _add_harm(world)
    for disturbance in history.disturbances:
        _disturb(world, disturbance)
    for pod in world.pods:
        for container in pod.containers:
            container.simulate(pod.deleted, pod.pre_stop)
    return world


def _inject(world: World) -> None:
    if world.history.fault == "delay":
        world.hold = world.random.uniform(20, 60)
        return
    world.target = world.pods[0]
    if world.history.fault == "evict":
        world.target.deleted = 0.01
        world.add_pod(API, 0.05)
    else:
        killed = world.target.containers[0]
        # If the container exits by itself within its grace period, the kill spares its successor.
        killed.exits.append(Exit(killed.stop_takes, "our kill", killed.stop_code, started_by=0))


def _add_background(world: World) -> None:  # noqa: C901, PLR0912 - a table
    draw = world.random
    workload = draw.choice((API, CALLER))
    pods = world.survivors(workload)
    name = draw.choice(world.container_names)
    chosen = draw.sample(pods, draw.randint(1, len(pods)))
    containers = [container for pod in chosen for container in pod.containers if container.name == name]
    match world.history.background:
        case "regular restarts":
            for container in containers:
                _restart_regularly(container, draw, is_ready=workload == API)
        case "old restarts":
            for container in containers:
                container.forgotten = draw.choice((0, 1, 7))
                container.exits.append(Exit(-draw.uniform(700, 50_000), "old crash"))
        case "clean exit":
            for container in containers:
                container.exits.append(Exit(world.moment(), "clean exit", 0))
        case "new image" | "resize with restart":
            what = "image" if world.history.background == "new image" else "memory"
            for container in containers:
                container.changes.append(Change(world.moment(), what))
        case "deleted pod":
            chosen[0].deleted = world.moment()
            world.add_pod(workload, chosen[0].deleted + 0.05)
        case "replacement crashes once" if world.history.fault == "evict":
            container = world.replacement().containers[0]
            container.exits.append(Exit(container.started + draw.uniform(0, container.startup), "first start"))
        case "worker":
            _exit_by_design(world, workload, name)
        case "brief blip":
            _turn_unready(pods, world.moment(), draw.uniform(0.1, 1.5))
        case "one pod turns unready" if len(pods) > 1:
            _turn_unready(pods[:1], world.moment(), draw.uniform(5, 40))


def _turn_unready(pods: list[Pod], at: float, seconds: float) -> None:
    for pod in pods:
        pod.containers[0].blip = (at, at + seconds)


def _exit_by_design(world: World, workload: str, name: str) -> None:
    """Make a container exit with 0 after each batch of work, in all of a workload's pods."""
    draw = world.random
    batch = draw.uniform(30, draw.choice((60, 280, 3000)))
    for pod in (pod for pod in world.pods if pod.workload == workload):
        (container,) = [each for each in pod.containers if each.name == name]
        container.loop = Exit(OLD, "batch done", 0)
        container.lifetime = batch * draw.uniform(0.85, 1.15)
        if pod.created < 0:
            container.forgotten = draw.choice((1, 4, 40))
            is_backing_off = container.lifetime <= BACK_OFF_RESET
            container.back_off = min(LONGEST_BACK_OFF, 10.0 * 2**container.forgotten) if is_backing_off else 0.0
            age = draw.uniform(container.startup + 2, container.lifetime)
            container.started = -age - container.lifetime - 0.6 - container.back_off


def _restart_regularly(container: Container, draw: random.Random, *, is_ready: bool) -> None:
    """Make a container fail again and again. The guards allow a fault only while the target's workload ``is_ready``."""
    container.lifetime = draw.uniform(20 if is_ready else 0.5, draw.choice((25, 280)))
    container.forgotten = draw.choice((1, 2, 3, 4, 40))
    container.back_off = min(LONGEST_BACK_OFF, 10.0 * 2 ** (container.forgotten - 1))
    cycle = container.lifetime + 0.6 + container.back_off
    age = draw.uniform(container.startup + 2, container.lifetime) if is_ready else draw.uniform(0, cycle)
    container.started = -age - cycle
    container.loop = Exit(OLD, "regular restart", draw.choice((0, 1, 137)))


def _add_harm(world: World) -> None:
    draw = world.random
    history = world.history
    harm = history.harm
    code = {"OOM kill": 137, "liveness kill": 0, "clean crash loop": 0}.get(harm, 1)
    is_loop = harm.endswith("crash loop")
    if harm in OF_REPLACEMENT:
        _harm_replacement(world)
    elif harm == "all turn unready":
        pods = world.survivors(CALLER if history.harms_caller else API)
        _turn_unready([] if history.is_fixed else pods, world.moment(), draw.uniform(5, 40))
    elif is_loop and history.fault == "kill" and not history.harms_caller:
        killed = world.target.containers[0]
        lifetime = draw.uniform(0.1, 20)
        if not (history.is_fixed or killed.loop):
            killed.loop = Exit(0, harm, code)
            killed.lifetime = lifetime
    elif harm:
        _harm_survivors(world, code, is_loop=is_loop)


def _harm_survivors(world: World, code: int, *, is_loop: bool) -> None:
    draw = world.random
    history = world.history
    harm = history.harm
    pods = world.survivors(CALLER if history.harms_caller else API)
    name = draw.choice(world.container_names)
    at = world.moment()
    for pod in pods if history.harms_caller else draw.sample(pods, draw.randint(1, len(pods))):
        (container,) = [each for each in pod.containers if each.name == name]
        if container.loop:  # it fails anyway
            continue
        crash = Exit(at + draw.uniform(0, 1), harm, code)
        lifetime = draw.uniform(0.1, 20) if is_loop else inf
        if RETEST in history.disturbances:
            _add_failed_run(history, container, code)
        if history.is_fixed or _is_spared(history, pod):
            continue
        container.exits.append(crash)
        if is_loop:
            container.loop = Exit(at, harm, code)
            container.lifetime = lifetime


def _harm_replacement(world: World) -> None:
    draw = world.random
    pod = world.replacement()
    container = pod.containers[0]
    if world.history.is_fixed:
        return
    if world.history.harm == "dying replacement":
        container.loop = Exit(0, "dying replacement")
        container.lifetime = pod.ready - container.started + draw.uniform(2, draw.choice((6, 25)))
        return
    container.startup = inf
    if draw.random() < 0.5:
        container.loop = Exit(0, "bad start")
        container.lifetime = draw.uniform(0.1, 5)


def _add_failed_run(history: History, container: Container, code: int) -> None:
    """Add the exits of the failed run, and perhaps of an earlier retest. Half of the fixes replace the pods."""
    draw = random.Random(f"retest {history.seed}")
    ago = draw.uniform(30, draw.choice((120, 900)))
    times = [-ago - 45, -ago - 40, -ago - 25] if history.harm.endswith("crash loop") else [-ago]
    if draw.random() < 0.3:
        times.append(times[0] - ago)
    if not (history.is_fixed and draw.random() < 0.5):
        container.exits += [Exit(at, "failed run", code) for at in times]


def _is_spared(history: History, pod: Pod) -> bool:
    """Return True if a retest's harm happens to miss one of the caller's pods."""
    is_retest = RETEST in history.disturbances
    return is_retest and history.harms_caller and random.Random(f"{history.seed} {pod.name}").random() < 0.3


def _disturb(world: World, disturbance: str) -> None:  # noqa: C901, PLR0912, PLR0915 - a table
    draw = world.random
    at = world.moment()
    replicas = world.wanted[-1][1]
    match disturbance:
        case "late lists":
            world.listed[API] += draw.uniform(0, 8)
            world.listed[CALLER] = world.listed[API] + draw.uniform(0, 8)
        case "takeover":
            world.taken_over = draw.uniform(5, world.hold + 15)
        case "earlier crash":
            for pod in world.survivors(CALLER):
                if not (pod.containers[0].exits or pod.containers[0].loop):
                    pod.containers[0].exits.append(Exit(-draw.uniform(1.5, 8), "earlier crash"))
        case "broken watch":
            world.outage = (at, at + draw.uniform(1, draw.choice((2, 30, 30, 200))))
        case "resizes":
            what = draw.choice(("cpu", "memory"))
            for pod in world.survivors(draw.choice((API, API, CALLER))):
                pod.containers[0].changes.append(Change(at + draw.uniform(0, 5), what))
        case "scale-out":
            world.wanted.append((at, replicas + 1))
            world.add_pod(API, at + 0.05)
        case "scale-in":
            world.wanted.append((at, replicas - 1))
            _first_to_delete(world, at).deleted = at + 0.05
        case "release":
            _release(world, at)
        case "recent restart":
            for container in world.quiet_containers():
                container.exits.append(Exit(-draw.uniform(20, 590), "recent restart"))
        case "old start-up crashes":
            for container in world.quiet_containers():
                container.exits += [Exit(container.started + after, "first start") for after in (2, 5, 20)]
        case "slow restarts":
            _restart_slowly(world, world.quiet_containers(), draw.uniform(300, 3600), Exit(0, "leak", 137))
        case "restarting victims":
            victims = [each for pod in world.pods for each in pod.containers if each.is_victim and each.is_quiet]
            usual = draw.choice((Exit(0, "leak", 137), Exit(0, "regular restart"), Exit(0, "batch done", 0)))
            _restart_slowly(world, victims, draw.uniform(60, draw.choice((480, 3600))), usual)
        case "readiness blip":
            pods = world.survivors(CALLER)
            for pod in draw.sample(pods, min(len(pods), draw.choice((1, 1, 3)))):
                draw.choice(pod.containers).blip = (-draw.uniform(1, 20), draw.uniform(0, 10))
        case "dead pods":
            for workload in (API, CALLER):
                dead = world.add_pod(workload, OLD)
                dead.is_evicted = draw.random() < 0.5
                dead.deleted = -draw.uniform(60, 80_000) if dead.is_evicted else -draw.uniform(1, 25)
        case "kubelet eviction":
            if pods := [pod for pod in world.survivors(API) if pod.deleted == inf]:
                pods[0].deleted = at
                pods[0].is_evicted = True
                world.add_pod(API, at + 2)
        case "silent watch":
            world.silence = (at, at + draw.uniform(5, draw.choice((30, 200))))
        case "skewed API server":
            world.api_skew = draw.uniform(-5, 5)
    world.wanted.sort()


def _restart_slowly(world: World, containers: list[Container], period: float, usual: Exit) -> None:
    """Make containers exit about every ``period`` seconds. For half of them, the next time is during the fault."""
    draw = world.random
    for container in containers:
        previous, current = (period * draw.uniform(0.8, 1.2) for _ in range(2))
        due = world.moment() if draw.random() < 0.5 else draw.uniform(0, current - 30)
        container.forgotten = draw.choice((1, 3, 150))
        container.started = due - current - previous
        container.exits.append(replace(usual, at=due - current))
        container.exits.append(replace(usual, at=due, started_by=0))


def _first_to_delete(world: World, at: float) -> Pod:
    """Return the pod that a ReplicaSet deletes: one that is not ready yet, or else one that has crashed."""
    pods = [pod for pod in world.pods if pod.workload == API and pod.created < at < pod.deleted]

    def rank(pod: Pod) -> tuple[bool, bool, float]:
        has_crashed = any(each.at < at for container in pod.containers for each in container.exits)
        return pod.ready + pod.lag > at, has_crashed, pod.created

    return max(pods, key=rank)


def _release(world: World, at: float) -> None:
    """Roll out a new template, one pod at a time. Some releases get stuck, because their first pod is never ready."""
    is_broken = world.random.random() < 0.25
    old = [pod for pod in world.pods if pod.workload == API and pod.deleted == inf]
    for pod in sorted(old, key=lambda pod: -pod.created):
        new = world.add_pod(API, at, template="new")
        if is_broken:
            new.containers[0].startup = inf
            return
        at = max(new.ready + new.lag, pod.created) + 0.1
        pod.deleted = at
