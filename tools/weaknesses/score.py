"""Compare the results of ``simian test`` with the real failures, and the totals with their targets."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from statistics import fmean

from tools.weaknesses.capacity import Usage
from tools.weaknesses.reference.criteria import (
    Cell,
    Position,
    Weakness,
    cells_agree,
    derive_cells,
    derive_weaknesses,
)
from tools.weaknesses.reference.facts import OK, Observation
from tools.weaknesses.reference.machine import STARVED
from tools.weaknesses.results import Patch, PatchCheck, Trial
from tools.weaknesses.services import Entry

MIN_SHARE = 0.95
MAX_MEMORY = 48_000_000
"""The sidecar's container may use 64 MiB."""
MAX_SECONDS_PER_DEPENDENCY = 360
MAX_PRESSURE = 0.5
"""A machine is overloaded if tasks wait for a core most of the time, or if an idle pod is ever starved."""


@dataclass(frozen=True)
class Reference:
    """The result that ``simian test`` should report for a service. A fixed service must also pass, and survive."""

    name: str
    weaknesses: set[Weakness]
    cells: Mapping[Position, Cell]
    optional: frozenset[str] = frozenset()
    is_fixed: bool = False
    works_after_idling: bool = False
    has_one_route: bool = False
    is_third_party: bool = False
    unknown: frozenset[str] = frozenset()
    """The IDs of the weaknesses about which it says nothing, because the trial runs under other conditions."""
    in_promotion: frozenset[Weakness] = frozenset()
    """The weaknesses in a real promotion, which only a test outside a cluster can find."""


@dataclass(frozen=True)
class Figure:
    """A line of the summary, with each disagreement behind it. ``met`` is None if there was nothing to measure."""

    text: str
    met: bool | None
    disagreements: Sequence[str] = ()

    def __str__(self) -> str:
        line = f"{ {True: 'met', False: 'MISSED', None: ''}[self.met]:7}{self.text}"
        return "\n".join((line, *(f"{'':9}{each}" for each in self.disagreements)))


Compared = Sequence[tuple[Reference, Trial]]
Outcomes = Iterable[tuple[bool, str]]
"""True for each comparison that agrees, with the text to print if it does not."""


def derive_reference(
    entry: Entry, observation: Observation, *, is_fixed: bool, in_promotion: frozenset[Weakness] = frozenset()
) -> Reference:
    """Apply the criteria to the facts about a service."""
    lifecycle = observation.lifecycle
    service = entry.service
    optional = frozenset(dependency.host for dependency in service.dependencies if dependency.optional)
    idle = lifecycle.after_idling
    weaknesses = derive_weaknesses(lifecycle, observation.dependencies, optional)
    return Reference(
        entry.name,
        weaknesses | in_promotion if entry.is_local_only else weaknesses,
        derive_cells(observation.dependencies),
        optional,
        is_fixed,
        works_after_idling=idle is not None and idle.count(OK) == idle.count(),
        has_one_route=len(service.routes) == 1,
        is_third_party=entry.group != "own",
        in_promotion=in_promotion,
    )


def weakness_table(references: Sequence[Reference], compared: Compared) -> list[str]:
    """Return one row for each service and weakness that is real or was reported."""
    rows = [("SERVICE", "WEAKNESS", "REAL", "REPORTED", "AGREE")]
    for reference in references:
        reports = [trial.weaknesses for _, trial in compared if trial.service == reference.name]
        weaknesses = sorted(reference.weaknesses.union(*reports))
        for weakness in weaknesses:
            is_real = weakness in reference.weaknesses
            count = sum(weakness in report for report in reports)
            agree = "" if not reports else "yes" if count == is_real * len(reports) else "NO"
            rows.append(
                (reference.name, str(weakness), "yes" if is_real else "no", f"{count} of {len(reports)}", agree)
            )
        if not weaknesses:
            rows.append((reference.name, "none", "", f"0 of {len(reports)}", "yes" if reports else ""))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows]


def score_trials(compared: Compared, check_of: Callable[[Patch], PatchCheck | None]) -> list[Figure]:
    """Return the figures for the accuracy of the trials."""
    fixed = [(reference, trial) for reference, trial in compared if reference.is_fixed]
    passes = ((t.exit_code == 0, f"{t.title}: exit code {t.exit_code}") for _, t in fixed)
    printed = ((bool(t.document.get("tests")), f"{t.title}: {t.errors.strip()[-300:]}") for _, t in compared)
    return [
        figure("trials that ran tests", printed),
        *score_verdicts(compared),
        figure("printed patches that remove their weakness in a real failure", _patched(compared, check_of)),
        figure("trials of fixed services that pass", passes),
        figure("table cells that agree", compare_cells(compared), MIN_SHARE),
    ]


def score_verdicts(compared: Compared, prefix: str = "") -> list[Figure]:
    """Return the figures for misses, false accusations and false passes, with a prefix before each title."""
    third_party = [(reference, trial) for reference, trial in compared if reference.is_third_party]
    own = [(reference, trial) for reference, trial in compared if not reference.is_third_party]
    return [
        figure(f"{prefix}distinct real weaknesses that were named", _named(compared), MIN_SHARE),
        figure("  in third-party software", _named(third_party), target=None),
        figure("  in our own services", _named(own), target=None),
        mistakes(f"{prefix}false accusations", justified(compared), "reported weaknesses"),
        mistakes(f"{prefix}false passes", _earned_passes(compared), "trials that passed"),
        mistakes(f"{prefix}checks that passed but really fail", _earned_checks(compared), "checks that passed"),
    ]


def count_unobserved(compared: Compared) -> Figure:
    """Count the reported cells for a 503 that have no reference. A weakness from them would be a false accusation."""
    count = sum(
        position.column == "returns_503" and position not in reference.cells
        for reference, trial in compared
        for position in trial.cells()
    )
    return Figure(f"cells for a 503 that were not compared, because the real server has no balancer: {count}", None)


def score_load(periods: Sequence[Usage]) -> Figure:
    """Return the evidence that the machine was not overloaded."""
    pressures = [each.pressure for each in periods if each.pressure is not None]
    if not pressures:
        return Figure("the machine's load: CPU pressure was not measured", None)
    slowest = max(each.slowest_response for each in periods)
    text = (
        f"the machine's load over {sum(each.seconds for each in periods) / 60:.0f} min: "
        f"{100 * fmean(each.busy for each in periods):.0f} % of the cores used; "
        f"mean CPU pressure {100 * fmean(pressures):.0f} % (highest {100 * max(pressures):.0f} %), "
        f"limit {100 * MAX_PRESSURE:.0f} %; an idle pod responded within {slowest:.2f} s, limit {STARVED:g} s"
    )
    return Figure(text, fmean(pressures) <= MAX_PRESSURE and slowest <= STARVED)


def score_durations(compared: Compared) -> Figure:
    """Judge sound services with one route."""
    durations = [
        (seconds, f"{trial.title}: {dependency}")
        for reference, trial in compared
        if reference.has_one_route and not reference.weaknesses
        for dependency, seconds in trial.seconds_per_dependency().items()
    ]
    outcomes = ((seconds <= MAX_SECONDS_PER_DEPENDENCY, f"{name} took {seconds:.0f} s") for seconds, name in durations)
    longest = f" (the longest took {max(durations)[0]:.0f} s)" if durations else ""
    return figure(f"dependencies of sound services tested within {MAX_SECONDS_PER_DEPENDENCY} s{longest}", outcomes)


def score_survival(references: Iterable[Reference]) -> Figure:
    """Return the figure for fixed services in the real failures, which needs no trial."""

    def problems(reference: Reference) -> list[str]:
        idle = [] if reference.works_after_idling else ["fails after a minute without requests"]
        return [*map(str, sorted(reference.weaknesses)), *idle]

    fixed = (each for each in references if each.is_fixed)
    outcomes = ((not problems(each), f"{each.name}: {', '.join(problems(each))}") for each in fixed)
    return figure("fixed services that survive the real failures", outcomes)


def score_completeness(planned: Iterable[str], compared: Compared) -> Figure:
    """Return the figure that keeps a partial run from passing. ``planned`` has the title of each trial."""
    done = {trial.title for _, trial in compared}
    outcomes = ((each in done, f"{each}: no result, or no observation") for each in planned)
    return figure("planned trials that were compared", outcomes)


def score_memory(peak: int) -> Figure:
    """Return the figure for the sidecar's peak memory in bytes, which is 0 if no sidecar was seen."""
    return Figure(f"the sidecar's peak memory: {peak / 1e6:.1f} MB; limit 48 MB", 0 < peak <= MAX_MEMORY)


def _named(compared: Compared) -> Iterator[tuple[bool, str]]:
    """Count a weakness once, also if the advised version retains it. Every trial that has it must name it."""
    missed_by: dict[tuple[str, Weakness], list[str]] = {}
    for reference, trial in compared:
        for weakness in sorted(reference.weaknesses):
            titles = missed_by.setdefault((reference.name.removesuffix("-advised"), weakness), [])
            if weakness not in trial.weaknesses:
                titles.append(trial.title)
    for (_, weakness), titles in missed_by.items():
        yield not titles, f"{'; '.join(titles)}: missed {weakness}"


def _earned_passes(compared: Compared) -> Iterator[tuple[bool, str]]:
    for reference, trial in compared:
        if trial.exit_code == 0:
            real = ", ".join(map(str, sorted(reference.weaknesses)))
            yield not real, f"{trial.title}: passed despite {real}"


def _earned_checks(compared: Compared) -> Iterator[tuple[bool, str]]:
    for reference, trial in compared:
        for weakness, result in trial.results().items():
            if result == "passed" and weakness.id not in reference.unknown:
                yield weakness not in reference.weaknesses, f"{trial.title}: passed the check for {weakness}"


def justified(compared: Compared) -> Iterator[tuple[bool, str]]:
    """Return for each reported weakness whether it is real."""
    for reference, trial in compared:
        for weakness in sorted(each for each in trial.weaknesses if each.id not in reference.unknown):
            yield weakness in reference.weaknesses, f"{trial.title}: accused of {weakness}"


def _patched(compared: Compared, check_of: Callable[[Patch], PatchCheck | None]) -> Iterator[tuple[bool, str]]:
    printed = {(each, patch): reference for reference, trial in compared for each, _, patch in trial.patches()}
    for (weakness, patch), reference in printed.items():
        about = f"{reference.name}: the patch for {weakness}"
        check = check_of(patch)
        if check is None or check.error:
            yield False, f"{about} could not be applied: {check.error}" if check else f"{about} was not checked"
            continue
        remaining = derive_weaknesses(check.lifecycle, check.dependencies, reference.optional)
        # A failing hook is reported instead of the requests that it loses, so those must be gone too.
        same = {weakness, Weakness("drops-requests-on-shutdown")} if weakness.id == "prestop-hook-fails" else {weakness}
        yield not same & remaining, f"{about} leaves {', '.join(map(str, sorted(remaining)))}"


def compare_cells(compared: Compared) -> Iterator[tuple[bool, str]]:
    """Return for each real cell of the table whether the reported one agrees."""
    for reference, trial in compared:
        reported = trial.cells()
        for position, real in reference.cells.items():
            cell = reported.get(position)
            place = " ".join(filter(None, position))
            yield cells_agree(real, cell), f"{trial.title}: {place}: real {real}, reported {cell or 'nothing'}"


def mistakes(title: str, outcomes: Outcomes, among: str) -> Figure:
    """Return the number of comparisons that disagree, whose target is zero."""
    outcomes = list(outcomes)
    wrong = [text for agrees, text in outcomes if not agrees]
    return Figure(f"{title}: {len(wrong)} of {len(outcomes)} {among}; target 0", not wrong if outcomes else None, wrong)


def figure(title: str, outcomes: Outcomes, target: float | None = 1) -> Figure:
    """Return the share of the comparisons that agree. Without a target, it only breaks down another figure."""
    outcomes = list(outcomes)
    if not outcomes:
        return Figure(f"{title}: none to measure", None)
    disagreements = [text for agrees, text in outcomes if not agrees]
    count = len(outcomes) - len(disagreements)
    total = len(outcomes)
    text = f"{title}: {count} of {total} ({100 * count / total:.1f} %)"
    if target is None:
        return Figure(text, None)
    return Figure(f"{text}; target {100 * target:.0f} %", count >= target * total, disagreements)
