"""An owner who may only annotate workloads, and a leader that is driven step by step."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime

from simian_army.agent.agent import Agent
from simian_army.app.agent import build_agent
from simian_army.app.build import App
from simian_army.app.retests import read_retest_statuses
from simian_army.core.events.event import Phase, Run, with_caller_owners
from simian_army.core.events.fault_events import intent_data
from simian_army.core.events.payloads.faults import IntentData
from simian_army.core.events.payloads.results import AnalysisData, OutcomeData
from simian_army.core.events.payloads.runs import RunData
from simian_army.core.evidence.fault_evidence import FaultEvidence, ProbeEvidence, WorkloadEvidence, WorkloadResult
from simian_army.core.evidence.retests import Retest
from simian_army.core.model.entities import Fault
from simian_army.core.model.owner_retests import RETEST
from simian_army.core.model.targets import owners_of
from simian_army.results.explain.retest_status import RetestStatus
from simian_army.results.runs.failures import read_analyses, read_failures
from tests.stories.failures import find_targets
from tests.stories.shop import Shop, events, finish, skip_time
from tools.cluster.waiting import BUSY

WEB = "shop/Deployment/web"


@dataclass
class Leader:
    shop: Shop
    app: App
    agent: Agent

    def record_failure(self, run: str, name: str = "web", *, callers: tuple[str, ...] = (), **about: str) -> str:
        """Record that a deleted pod failed its Deployment, or else its ``callers``.

        ``about`` may have the ``monkey``, the ``route`` that failed, and the namespace ``only_in`` of a GameDay object.
        """
        target = find_targets(self.app, "pod", f"{name}-*")[0]
        fault = Fault("pod-delete", target)
        roles = {f"shop/Deployment/{caller}": "caller" for caller in callers} or {target.group: "target"}
        probes = (ProbeEvidence(about["route"], target.group, "broken", requests=10),) if "route" in about else ()
        outcome = OutcomeData(
            outcome="bad",
            fault=fault.kind,
            group=target.group,
            evidence=FaultEvidence(tuple(WorkloadEvidence(*each) for each in roles.items()), probes=probes),
            results={
                each: WorkloadResult("failed", role, failure=f"{run}/{target.id}") for each, role in roles.items()
            },
            failed_callers=list(roles) if callers else [],
            only_callers_failed=bool(callers),
        )
        now = self.shop.clock.now()
        intent = intent_data(fault, now) | IntentData(only_in=about.get("only_in", ""))
        steps = {Phase.INTENDED: intent, Phase.CLOSED: None, Phase.JUDGED: outcome}
        failed = Run(run, about.get("monkey", "pods"), now, "")
        create = self.app.context.event_factory.create
        found = (pod for caller in callers for pod in find_targets(self.app, "pod", f"{caller}-*"))
        owners = {pod.group: owners_of(pod) for pod in found}
        recorded = (create(phase, failed, target, data) for phase, data in steps.items())
        self.app.context.ledger.append(*(with_caller_owners(event, owners) for event in recorded))
        return run

    def record_closure(self, failed: str, caller: str) -> None:
        """Record the outcome of the run ``later``, which closes a caller's failure."""
        (judged,) = events(self.app, Phase.JUDGED, run=failed)
        retest = Retest(f"{failed}/{judged.target}", failed, "closed")
        results = {f"shop/Deployment/{caller}": WorkloadResult("passed", "caller", retests=(retest,))}
        evidence = FaultEvidence(tuple(WorkloadEvidence(name, "caller") for name in results))
        outcome = OutcomeData(outcome="clean", fault="pod-delete", group=WEB, results=results, evidence=evidence)
        target = find_targets(self.app, "pod", "web-*")[0]
        later = Run("later", "pods", self.shop.clock.now(), "")
        self.app.context.ledger.append(self.app.context.event_factory.create(Phase.JUDGED, later, target, outcome))

    def annotate(self, value: str | None, name: str = "web", key: str = RETEST, kind: str = "Deployment") -> None:
        """Set an annotation, and let the leader read it."""
        self.shop.annotate(kind, name, key, value)
        assert self.shop.server.settle(BUSY)
        self.agent.failures.run_once()

    def next_run(self, monkey: str = "pods") -> datetime:
        return next(self.app.monkeys.upcoming(monkey, self.shop.clock.now()))

    def wait_for_next(self, monkey: str = "pods") -> Run:
        at = self.next_run(monkey)
        skip_time(self.shop, self.app, (at - self.shop.clock.now()).total_seconds())
        return self.app.engine.new_run(self.app.monkeys_by_name[monkey], at)

    def start_next(self, monkey: str = "pods") -> str:
        """Wait for the monkey's next scheduled run, start it, and return its ID."""
        run = self.wait_for_next(monkey)
        self.agent.fire(monkey, run.at)
        return run.id

    def start_retest(self, monkey: str = "pods") -> str:
        """Start the first retest after the next scheduled run, without the random fault that may close a failure."""
        self.agent.retests.follow(self.wait_for_next(monkey))
        return self.continue_series()

    def continue_series(self) -> str:
        """Let the leader start the next retest, and return its ID; empty if there is none."""
        before = len(events(self.app, Phase.FIRED))
        self.agent.retests.run_once()
        return next((fired.run for fired in events(self.app, Phase.FIRED)[before:]), "")

    def finish_series(self) -> list[str]:
        """Let the current run and its retests finish, and return the failed runs that they retested."""
        retested = []
        while True:
            finish(self.app)
            assert self.shop.server.settle(BUSY)
            run = self.continue_series()
            if not run:
                return retested
            retested.append(self.retested_by(run))

    def run_retests(self, monkey: str = "pods") -> list[str]:
        """Return the failed runs that are retested after the next scheduled run, whose random fault is left out."""
        self.agent.retests.follow(self.wait_for_next(monkey))
        return self.finish_series()

    def retested_by(self, run: str) -> str:
        retests = (RunData.of(fired).retest for fired in events(self.app, Phase.FIRED) if fired.run == run)
        return next((retest.run for retest in retests if retest), "")

    def status(self, name: str = "web") -> RetestStatus:
        workload = f"shop/Deployment/{name}"
        return read_retest_statuses(self.app, workload=workload)[workload]

    def analyses(self) -> list[AnalysisData]:
        return [AnalysisData.of(event) for event in read_analyses(self.app.context.ledger)]

    def blocked(self) -> set[str]:
        return {name for each in self.app.context.ledger.attempts(self.shop.clock.now()) for name in each.blocked}

    def open_runs(self) -> list[str]:
        failures = read_failures(self.app.context.ledger, self.shop.clock.now(), "", embedded=False)
        return [failure.run for failure in failures if failure.is_open]

    def injected(self, run: str) -> list[str]:
        """Return the workloads in which a run injected faults."""
        return [IntentData.of(intent).group for intent in events(self.app, Phase.INTENDED, run=run)]


@contextmanager
def leading(shop: Shop) -> Iterator[Leader]:
    with shop.app() as app:
        yield Leader(shop, app, build_agent(app))
