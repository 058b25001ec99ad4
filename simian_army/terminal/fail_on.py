"""The ``--fail-on`` option of `simian test`, `once` and `gameday`, which makes exit codes stricter for pipelines.

A workload that fails a test is excluded from faults until the failure is analysed. Without this option, rerunning a
failed CI job could therefore pass, simply because the failing workload is skipped.
"""

from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from typing import Annotated

import typer

from simian_army.app.context import Context
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.util.errors import Refused
from simian_army.core.util.text import join_first
from simian_army.core.util.values import Value
from simian_army.results.base.result import EXIT_CODES, INCOMPLETE, Result, result
from simian_army.results.resilience.untested import untested_found
from simian_army.terminal import output


class FailOn(StrEnum):
    """The values of ``--fail-on``: extra conditions that make the command fail.

    - ``UNANALYSED``: fail if an earlier failure of the same test still needs `simian analyse`.
    - ``NOT_TESTED``: like ``UNANALYSED``, but also fail if nothing was tested.
    """

    UNANALYSED = "unanalysed"
    NOT_TESTED = "not-tested"


FailOnOption = Annotated[
    FailOn | None,
    typer.Option(
        "--fail-on",
        help="With `unanalysed`, exit with code 1 if an earlier failed run has not been analysed (see `simian "
        "analyse`) or a fault could not be reverted. With `not-tested`, also exit with code 1 if nothing was "
        "tested. Earlier runs are considered only if they had the same target (or the same monkey, if no target "
        "is given).",
    ),
]


class FailTestOn(StrEnum):
    """The values of ``--fail-on`` for `simian test`, whose weaknesses need no analysis."""

    NOT_TESTED = "not-tested"


FailTestOnOption = Annotated[
    FailTestOn | None,
    typer.Option(
        "--fail-on",
        help="With `not-tested`, exit with code 1 after a dry run, if nothing was tested, or if a route, dependency or "
        "test that an option or annotation names was not tested.",
    ),
]


class Strictness(Value):
    """Applies ``--fail-on`` to `simian test`."""

    fail_on: FailTestOn | None = None

    def exit_code(self, found: Result, reports: Iterable[ResilienceReport] = ()) -> int:
        """Return the result's exit code, or 1 after printing what should have been tested."""
        found_nothing = found.kind in ("passed", "not tested") or found.state == INCOMPLETE
        if self.fail_on is None or not found_nothing:
            return found.exit_code
        if found.kind == "not tested":
            output.print_error(f"--fail-on {self.fail_on}: nothing was tested")
            return EXIT_CODES["failed"]
        for report in reports:
            if titles := untested_found(report):
                output.note(f"warning: found, but not tested: {join_first(titles, 10)}")
        if found.missing:
            output.print_error(f"--fail-on {self.fail_on}: not tested: {join_first(found.missing, 10)}")
        return EXIT_CODES["failed"] if found.missing else found.exit_code


def run_test(
    context: Context, run: Callable[[], Result], fail_on: FailOn | None, tests: Sequence[tuple[str, str]]
) -> int:
    """Call ``run`` and return its exit code, or 1 if the ``--fail-on`` condition is met.

    With ``--fail-on``, an unresolved failure from an earlier run of the same tests also gives exit code 1. ``tests``
    identifies those tests as (monkey, target) pairs.
    """
    if fail_on is None:
        return run().exit_code
    from simian_army.results.fleet.readiness import unresolved_failures

    try:
        found = run()
    except Refused as error:
        output.print_error(error)
        found = result("not tested", str(error))
    if found.exit_code not in (EXIT_CODES["passed"], EXIT_CODES["not tested"]):
        return found.exit_code
    cluster = context.loaded.settings.platforms.cluster_uid
    if failures := unresolved_failures(context.ledger, tests, context.clock.now(), cluster):
        for failure in failures:
            output.print_error(f"--fail-on {fail_on}: {failure.target}: {failure.reason}. Next: `{failure.command}`")
        return EXIT_CODES["failed"]
    if fail_on is FailOn.NOT_TESTED and found.kind == "not tested":
        output.print_error(f"--fail-on {fail_on}: nothing was tested")
        return EXIT_CODES["failed"]
    return found.exit_code
