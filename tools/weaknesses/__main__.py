"""Compare `simian test` with what happens to real replicas in real failures.

compare    run `simian test`, check its patches, and score the results (the default)
score      score the stored results of a comparison again; this needs no node
observe    observe the real failures again, and replace the stored observations
reference  print the weaknesses and table cells that follow from the stored observations

A node or a Docker engine starts only if something needs it: `--kinds local` needs neither.
Queue workers run locally; `--services worker` runs them alone.
"""

import argparse
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from tools.cluster.node import Node
from tools.weaknesses import one_command, score
from tools.weaknesses.capacity import CORES
from tools.weaknesses.catalogue import CATALOGUE, runtimes
from tools.weaknesses.compose import open_engine
from tools.weaknesses.jobs import Job, repeating, run_jobs
from tools.weaknesses.memory import peak_sidecar_memory
from tools.weaknesses.promotions import writers
from tools.weaknesses.reference import store
from tools.weaknesses.reference.machine import Machine, has_spare_cpu, open_machine
from tools.weaknesses.reference.observer import Observer
from tools.weaknesses.reference.process_observer import observe_processes
from tools.weaknesses.results import Results
from tools.weaknesses.selection import KINDS, ROUNDS, Planned, is_fixed, plan_trials, select, select_workers
from tools.weaknesses.services import Entry
from tools.weaknesses.testbed import Testbed, open_testbed
from tools.weaknesses.trials import TrialRunner, run_without_node
from tools.weaknesses.workers import commands as worker_commands
from tools.weaknesses.workers.catalogue import Worker

PARALLEL = {"compare": min(7 * CORES, 60), "observe": 60}
"""The most jobs that fit on the node: each has up to four of its 250 pods, and a trial uses a tenth of a core.

Below that, the measured CPU load decides when a job starts.
"""
LOAD_PERIOD = 30
MEMORY_INTERVAL = 10
"""The kernel remembers a process's peak, so a sample need only come before the sidecar exits."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a command. Return 1 if a target is missed, or if something could not be measured."""
    options, entries = _parse(arguments)
    workers = select_workers(options.services) if "local" in options.kinds else []
    if options.command == "reference":
        return max(_print_reference(entries), worker_commands.print_reference(workers))
    plan = plan_trials(entries, options.rounds, options.kinds)
    if not plan and not workers:
        _print("None of these services has a trial of these kinds; change --services or --kinds.")
        return 1
    folder = (options.results or Path(tempfile.mkdtemp(prefix="simian-weaknesses-"))).resolve()
    results = Results(folder)
    if options.command == "score":
        return max(_print_score(entries, plan, results), worker_commands.print_score(workers, results))
    parallel = options.parallel or PARALLEL[options.command]
    outdated = _outdated(entries) | worker_commands.find_outdated(workers)
    _print(*outdated.values(), f"Each result and log is stored in {folder}. To resume, add --results {folder}")
    if options.command == "observe":
        if options.outdated:
            entries = [each for each in entries if each.name in outdated]
            workers = [each for each in workers if each.name in outdated]
        failures = _observe(entries, folder, parallel) + worker_commands.observe(workers, folder, parallel)
        _print(*(f"not observed: {failure}" for failure in failures), score.score_load(results.load))
        return int(bool(failures))
    _run_trials(plan, workers, results, parallel)
    code = max(_print_score(entries, plan, results), worker_commands.print_score(workers, results))
    _print(*outdated.values())
    return code


def _parse(arguments: Sequence[str] | None) -> tuple[argparse.Namespace, list[Entry]]:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", nargs="?", default="compare", choices=("compare", "score", "observe", "reference"))
    parser.add_argument("--services", nargs="*", default=(), help="names, globs, own, framework, application or worker")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="how often each framework is tested")
    parser.add_argument("--kinds", nargs="+", default=KINDS, choices=KINDS, help="which kinds of trials are run")
    parser.add_argument("--parallel", type=int, help="the most jobs at a time in each place: node, local, Compose")
    parser.add_argument("--results", type=Path, help="the folder for results; those that it has are not repeated")
    parser.add_argument("--outdated", action="store_true", help="observe only what is missing or no longer matches")
    options = parser.parse_args(arguments)
    if options.rounds < 1 or (options.parallel is not None and options.parallel < 1):
        parser.error("--rounds and --parallel must be at least 1")
    if options.command == "score" and not (options.results and options.results.is_dir()):
        parser.error("score needs --results with the folder of a comparison")
    try:
        return options, select(options.services)
    except ValueError as error:
        parser.error(str(error))


def _observe(entries: Sequence[Entry], folder: Path, parallel: int) -> list[str]:
    """Observe the services, and return a message for each part that failed."""
    failures = observe_processes([each for each in entries if each.is_local_only], folder, parallel)
    failures += writers.observe_writers(entries, folder, parallel)
    if on_node := [each for each in entries if not each.is_local_only]:
        with _open_node(folder, on_node) as (machine, testbed):
            failures += Observer(machine, testbed).observe(on_node, parallel)
    return failures


def _run_trials(plan: Sequence[Planned], workers: Sequence[Worker], results: Results, parallel: int) -> None:
    runners: dict[str, Callable[[Planned], str]] = {"local": partial(run_without_node, results, None)}
    has_room = has_spare_cpu
    with ExitStack() as stack:
        # The engine starts first, because opening the node moves this process into the node's control groups.
        if in_compose := [each.entry for each in plan if each.kind == "compose"]:
            engine = stack.enter_context(open_engine(in_compose))
            runners["compose"] = partial(run_without_node, results, engine)
        if on_node := [each.entry for each in plan if each.needs_node]:
            machine, testbed = stack.enter_context(_open_node(results.folder, on_node))
            stack.enter_context(
                repeating(MEMORY_INTERVAL, lambda: results.add_memory(peak_sidecar_memory(machine.node)))
            )
            runners["node"] = TrialRunner(machine, testbed, results).run
            has_room = machine.has_room
        jobs = worker_commands.trial_jobs(workers, results)  # these are among the longest
        for each in plan:
            lane = "node" if each.needs_node else each.kind
            jobs.append(Job(each.title, partial(runners[lane], each), lane))
        run_jobs(jobs, parallel, has_room)


@contextmanager
def _open_node(folder: Path, entries: Sequence[Entry]) -> Iterator[tuple[Machine, Testbed]]:
    """Start a node, load every image before anything is measured, and record the machine's load."""
    folder.mkdir(parents=True, exist_ok=True)
    with Node() as node, open_testbed(node, folder, ()) as testbed:
        for runtime in sorted({runtime for entry in entries for runtime in runtimes(entry.service)}):
            testbed.load(runtime)
        with (
            open_machine(testbed) as machine,
            repeating(LOAD_PERIOD, lambda: Results(folder).add_load(machine.usage(LOAD_PERIOD))),
        ):
            yield machine, testbed


def _outdated(entries: Sequence[Entry]) -> dict[str, str]:
    """Return a warning for each service whose observation is missing or no longer matches, by name."""
    observations = store.load_observations()
    warnings = {}
    for entry in entries:
        reasons = ["it has not been observed"]
        if stored := observations.get(entry.name):
            now = store.current_versions(entry.service), store.current_definition(entry.service)
            reasons = list(store.differences(stored, *now))
        if writers.is_outdated(entry):
            reasons.append("its promotion is missing or no longer matches")
        if reasons:
            remedy = f"make weaknesses REFRESH=1 SERVICES={entry.name}"
            warnings[entry.name] = f"OUTDATED {entry.name}: {'; '.join(reasons)}. Run `{remedy}`"
    return warnings


def _references(entries: Sequence[Entry]) -> dict[str, score.Reference]:
    observations = store.load_observations()
    references = {}
    for entry in entries:
        if observation := observations.get(entry.name):
            references[entry.name] = score.derive_reference(
                entry, observation, is_fixed=is_fixed(entry), in_promotion=writers.real_weaknesses(entry)
            )
    return references


def _print_reference(entries: Sequence[Entry]) -> int:
    references = _references(entries)
    for reference in references.values():
        weaknesses = sorted(reference.weaknesses | reference.in_promotion)
        _print(f"{reference.name}: {', '.join(map(str, weaknesses)) or 'no weakness'}")
        _print(*(f"    {' '.join(filter(None, position))}: {cell}" for position, cell in reference.cells.items()))
    missing = [f"{entry.name}: not observed" for entry in entries if entry.name not in references]
    _print(*missing, survival := score.score_survival(references.values()))
    return int(bool(missing) or survival.met is False)


def _print_score(entries: Sequence[Entry], plan: Sequence[Planned], results: Results) -> int:
    if not plan:
        return 0
    references = _references(entries)
    stored = (results.trial(entry.name, number, kind) for entry, number, kind in plan if entry.name in references)
    trials = [trial for trial in stored if trial]
    everything = [(references[trial.service], trial) for trial in trials]
    compared = [(reference, trial) for reference, trial in everything if trial.kind == "routes"]
    primary = [*compared, *((r, trial) for r, trial in everything if CATALOGUE[trial.service].is_local_only)]
    figures = [
        score.score_completeness((each.title for each in plan), everything),
        *score.score_trials(compared, results.check),
        one_command.score_discovery(trials),
        *one_command.score_bare(everything),
        *one_command.score_local(everything),
        *one_command.score_local_only(everything),
        *one_command.score_compose(everything),
        score.count_unobserved(everything),
        score.score_durations(primary),
        score.score_survival(references.values()),
        score.score_load(results.load),
    ]
    if any(each.needs_node for each in plan):
        figures.append(score.score_memory(results.peak_memory))
    _print(*score.weakness_table(list(references.values()), primary), "", *figures)
    return int(any(figure.met is False for figure in figures))


def _print(*lines: object) -> None:
    for line in lines:
        print(line, flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as after Ctrl-C
    sys.exit(main())
