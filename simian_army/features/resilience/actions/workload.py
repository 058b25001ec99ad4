"""Run a workload's resilience tests through the agent, or in this process if no agent is running."""

import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from msgspec import Struct, field

from simian_army.actions.runs.request import RunRequest
from simian_army.actions.runs.whole_run import WholeRun
from simian_army.agent.client import TEST
from simian_army.agent.resilience import BY_COMMAND, monkey_for_test
from simian_army.app.context import Context
from simian_army.app.fleet import build_fleet
from simian_army.config.yaml_text import documents
from simian_army.core.events.event import AuditEvent
from simian_army.core.events.payloads.fleet import RequestData
from simian_army.core.model.entities import Decision, Fault
from simian_army.core.model.resilience.model import VerifiedPatch
from simian_army.core.model.resilience.names import TEST_POD
from simian_army.core.model.targets import find_by_name
from simian_army.core.util.errors import PlatformError, UsageError
from simian_army.core.util.values import replace
from simian_army.engine.decisions.advice import CommandBuilder, changes
from simian_army.engine.screen import early_guards
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.planning.parameters import encode_options
from simian_army.results.base.run_record import RunRecord


class WorkloadTest(Struct):
    """Runs the resilience tests for ``workload``, passing the resolved ``options`` to the ``test-pod`` fault.

    ``on_progress`` receives the run's state after each change. Setting ``stop`` ends the tests and deletes the test
    pod.
    """

    context: Context
    workload: str
    options: TestOptions = TestOptions()
    dry_run: bool = False
    on_progress: Callable[[RunRecord], None] = lambda _record: None
    stop: threading.Event = field(default_factory=threading.Event)

    def run(self) -> list[AuditEvent]:
        """Run the tests to completion, and return the run's events.

        Raises:
            UsageError: the workload is unknown, or the agent is unresponsive or uses a different configuration.
            Refused: another `simian` command holds the leader lease.
            AgentGone: the agent stopped during the tests.
        """
        params = encode_options(replace(self.options, attended=True))
        seconds = self.context.loaded.settings.resilience.base_time_limit.total_seconds()
        request = RunRequest(BY_COMMAND, RequestData(verb=TEST, only=self.workload, params=params, seconds=seconds))
        run = WholeRun(self.context, request, self.stop, "the command was interrupted", on_progress=self.on_progress)
        return run.run(dry_run=self.dry_run)

    def explain_ineligible(self) -> tuple[Decision, str] | None:
        """Return the denial that makes the workload ineligible, and the command or advice that would resolve it.

        A run's summary only counts ineligible targets. Return None if the workload is eligible or cannot be read.
        """
        with suppress(PlatformError, UsageError), build_fleet(self.context, dry_run=True) as fleet:
            monkey = monkey_for_test(fleet.kinds, self.workload)
            target = find_by_name(self.workload, monkey.find())
            if denial := early_guards(fleet.engine_context, monkey)(Fault(TEST_POD, target)):
                return denial, changes(target, [denial], CommandBuilder())[0].change
        return None


def patch_yaml(patch: VerifiedPatch) -> str:
    """Return the part of the manifest that a patch changes, as YAML."""
    return documents([_names_first(patch.manifest)]).removeprefix("---\n")


def _names_first(value: Any) -> Any:
    """Return a copy of a manifest in which ``name`` is the first key of every mapping that has one.

    This restores the conventional order, which is lost when the ledger sorts the keys alphabetically.
    """
    if isinstance(value, Mapping):
        return {key: _names_first(value[key]) for key in sorted(value, key=lambda key: key != "name")}
    return [_names_first(each) for each in value] if isinstance(value, list | tuple) else value
