"""``simian ready``: check whether a workload can be released.

A release is blocked while the workload has an active fault, or a failed run that has not been analysed.
"""

from collections.abc import Sequence
from contextlib import ExitStack, suppress
from functools import cache
from itertools import groupby
from typing import TYPE_CHECKING, Annotated

import typer

from simian_army.app.context import open_to_read
from simian_army.app.platforms import connect
from simian_army.app.resilience.readiness import with_weaknesses
from simian_army.app.watchdog import read_records
from simian_army.core.util.clock import Clock, SystemClock, wait_until
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import LedgerError, NoLedger, UsageError
from simian_army.core.util.text import join_first, quoted
from simian_army.results.fleet.readiness import NOT_CHECKED, Readiness, check_ready, unknown
from simian_army.terminal import output
from simian_army.terminal.options import (
    DEFAULT_CONFIG,
    AsJson,
    ConfigFile,
    Namespace,
    in_namespace,
    read_config_leniently,
)

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

EVERY = 2.0  # seconds between two checks, with --wait

SHOWN = 3
"""The maximum number of reasons to print on one line when explaining why a workload is not ready.

Reasons with the same fix share a line. Any beyond this limit are summarised as a count.
"""

COLORS = {"ready": "green", "not ready": "red", "unknown": "yellow"}


def ready(
    workloads: Annotated[
        list[str] | None,
        typer.Argument(
            help="The namespace or workloads to check. A workload can be given as shop/web, deployment/web or the "
            "name of an Auto Scaling group.",
            metavar="WORKLOAD...",
        ),
    ] = None,
    *,
    namespace: Namespace = None,
    wait: Annotated[
        str, typer.Option("--wait", metavar="TIME", help="How long to wait for all workloads to be ready, such as 10m.")
    ] = "0s",
    allow_new: Annotated[
        bool,
        typer.Option(
            "--allow-new",
            help="Treat a workload as ready if it is not in the ledger yet (for example, because it is new).",
        ),
    ] = False,
    config: ConfigFile = DEFAULT_CONFIG,
    as_json: AsJson = False,
) -> int:
    """Check whether workloads can be released now.

    This command is read-only, and is intended as a gate in a CI/CD pipeline.

    Exit code 0 means that all workloads are ready. Exit code 3 means that a workload has an active fault, has not
    recovered from one yet, or has a failed run that needs an analysis. Exit code 4 means that readiness is unknown: the
    workload is not in the ledger, or the ledger or the watchdog's records cannot be read.
    """
    names = _names(workloads or (), namespace)
    seconds = _seconds(wait)
    loaded = read_config_leniently(config)
    clock = SystemClock()
    answers: list[Readiness] = []

    def is_settled() -> bool:
        earlier = [answer.reason for answer in answers]
        answers[:] = _check(loaded, names, clock, allow_new=allow_new)
        waiting = [answer for answer in answers if answer.exit_code]
        if not seconds or any(answer.known is False for answer in waiting):  # waiting cannot fix an unknown name
            return True
        for answer in waiting:
            if answer.reason not in earlier:
                output.note(f"waiting: {answer}")
        return not waiting

    wait_until(clock, is_settled, seconds, EVERY)
    answers = _add_weaknesses(loaded, answers, clock)
    if as_json:
        for answer in answers:
            output.dump(answer.as_json())
    else:
        _print(answers)
    return max(answer.exit_code for answer in answers)


def _names(workloads: Sequence[str], namespace: str | None) -> list[str]:
    if not all(name.strip() for name in workloads):
        raise UsageError("a workload name is empty (is a shell variable unset?): specify a workload, such as shop/web")
    if not workloads and not namespace:
        raise UsageError("specify a workload, such as shop/web, or use -n to specify a namespace")
    return list(dict.fromkeys(in_namespace(name, namespace) for name in workloads)) or [f"namespace {namespace}"]


def _seconds(wait: str) -> float:
    try:
        return parse_duration(wait).total_seconds()
    except (ValueError, OverflowError) as error:
        raise UsageError(f"--wait {quoted(wait)} is not a valid duration: use a value such as 90s or 10m") from error


def _check(loaded: LoadedConfig, names: Sequence[str], clock: Clock, *, allow_new: bool) -> list[Readiness]:
    try:
        with open_to_read(loaded) as ledger:
            records = read_records(loaded, ledger, clock)
            cluster = loaded.settings.platforms.cluster_uid
            return [
                check_ready(ledger, records, name, clock.now(), allow_new=allow_new, cluster=cluster) for name in names
            ]
    except NoLedger:
        raise
    except LedgerError as error:
        return [unknown(name, f"the ledger cannot be read: {error}") for name in names]


def _add_weaknesses(loaded: LoadedConfig, answers: list[Readiness], clock: Clock) -> list[Readiness]:
    if all(answer.known is None for answer in answers):  # the ledger cannot be read
        return answers
    with suppress(LedgerError), open_to_read(loaded) as ledger, ExitStack() as closing:
        platforms = cache(lambda: connect(loaded, clock, closing).platforms)
        cluster = loaded.settings.platforms.cluster_uid
        today = clock.now().date()
        return [with_weaknesses(answer, ledger, cluster, platforms, today) for answer in answers]
    return answers


def _print_weaknesses(answer: Readiness) -> None:
    for workload, found in groupby(answer.weaknesses, lambda each: each.workload):
        names = ", ".join(dict.fromkeys(f"{each.id} (exempt)" if each.exempt else each.id for each in found))
        if workload in answer.failed:
            output.say(f"  {workload} has failed its resilience tests: {names}. This blocks no release.", "yellow")
        else:
            output.say(f"  {workload} has known weaknesses: {names}.")
    if answer.weaknesses_error:
        output.say(f"  Could not check which weaknesses are open today: {answer.weaknesses_error}", "yellow")


def _print(answers: Sequence[Readiness]) -> None:
    for answer in answers:
        output.say(str(answer), COLORS[answer.result])
        for (advice, command), waits in groupby(answer.waits, lambda wait: (wait.advice, wait.command)):
            if len(answer.waits) > 1:
                output.say(f"  - {join_first([wait.reason for wait in waits], SHOWN, '; ')}")
            output.remedy(command, advice, 4 if len(answer.waits) > 1 else 2)
        _print_weaknesses(answer)
    if checked := answers[-1].checked:
        output.say(f"Checked: {', and '.join(checked)}.")
        output.say(f"Not checked: {', and '.join(NOT_CHECKED)}.")
