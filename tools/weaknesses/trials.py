"""Run ``simian test`` on each service, and check each printed patch on the real Deployment in a real failure."""

import os
import subprocess
import threading

from tools.cluster import build
from tools.cluster.docker import Engine
from tools.weaknesses.compose import run_in_compose
from tools.weaknesses.images import QUICK_SIDECAR, SIDECAR
from tools.weaknesses.local import run_locally
from tools.weaknesses.reference.facts import Lifecycle
from tools.weaknesses.reference.lifecycle import observe_shutdown, observe_startup
from tools.weaknesses.reference.machine import Machine
from tools.weaknesses.reference.observer import dependency_observer, deployed
from tools.weaknesses.reference.store import load_observations
from tools.weaknesses.reference.workload import Workload
from tools.weaknesses.results import Patch, PatchCheck, Results, Trial
from tools.weaknesses.selection import Planned
from tools.weaknesses.services import Entry
from tools.weaknesses.testbed import Run, Testbed


def run_without_node(results: Results, engine: Engine | None, planned: Planned) -> str:
    """Run a local trial, or one in Compose on ``engine``, unless it is stored. Return a line about its result."""
    entry, number, kind = planned
    if trial := results.trial(entry.name, number, kind):
        return _summarize(trial)
    run = run_in_compose(engine, entry) if engine else run_locally(entry.service)
    return _summarize(_store(results, planned, "", run))


class TrialRunner:
    """Runs trials and patch checks on the node. Each trial has its own namespace and servers."""

    def __init__(self, machine: Machine, testbed: Testbed, results: Results) -> None:
        self._machine = machine
        self._testbed = testbed
        self._results = results
        self._claimed: set[Patch] = set()
        self._lock = threading.Lock()

    def run(self, planned: Planned) -> str:
        """Run a trial and check its patches, unless those are stored. Return a line about its result."""
        entry, number, kind = planned
        results = self._results
        trial = results.trial(entry.name, number, kind)
        if trial is None or any(results.check(patch) is None for _, _, patch in trial.patches()):
            namespace = f"{entry.name}-{number if kind == 'routes' else kind}"
            options = (*entry.service.route_options, *entry.service.optional_options) if kind == "routes" else ()
            # The applications show how much memory the sidecar needs in a stock image.
            sidecar = SIDECAR if entry.group == "application" else QUICK_SIDECAR
            with deployed(self._machine, self._testbed, entry, namespace) as own:
                trial = trial or _store(
                    results, planned, own.namespace, own.test_as_engineer(entry.name, *options, sidecar=sidecar)
                )
                self._check_patches(own, entry, trial)
        return _summarize(trial)

    def _check_patches(self, testbed: Testbed, entry: Entry, trial: Trial) -> None:
        """Check each patch alone, on the original template, unless another round has claimed it."""
        admin = self._machine.node.admin
        path = f"{testbed.deployments}/{entry.name}"
        original = admin.get(path)["spec"]["template"]
        for _, command, patch in trial.patches():
            with self._lock:
                if patch in self._claimed or self._results.check(patch):
                    continue
                self._claimed.add(patch)
            self._machine.wait_for_capacity()
            # While the Deployment is paused, the patch starts no rollout that the observation would have to wait for.
            restore = {"op": "replace", "path": "/spec/template", "value": original}
            admin.patch(path, [{"op": "add", "path": "/spec/paused", "value": True}, restore])
            if error := self._apply(command):
                self._results.add_check(PatchCheck(patch, error=error))
                continue
            workload = Workload(self._machine, testbed, entry.name, entry.service)
            workload.replace_pod()
            self._results.add_check(_observe(workload, patch))

    def _apply(self, command: str) -> str:
        """Run a printed command as a user would paste it, and return its error, if any."""
        node = self._machine.node
        path = f"{build.kubectl().parent}:{os.environ['PATH']}"
        environment = {"PATH": path, "KUBECONFIG": str(node.kubeconfig), "HOME": str(node.folder)}
        done = subprocess.run(["sh", "-c", command], env=environment, capture_output=True, timeout=120, check=False)
        return f"exit code {done.returncode}: {done.stderr.decode().strip()}" if done.returncode else ""


def _store(results: Results, planned: Planned, namespace: str, run: Run) -> Trial:
    outcome = run.exit_code, round(run.seconds, 1), run.errors, run.document
    trial = Trial(planned.entry.name, planned.round, namespace, *outcome, planned.kind)
    results.add_trial(trial)
    return trial


def _summarize(trial: Trial) -> str:
    found = ", ".join(map(str, sorted(trial.weaknesses))) or "no weakness"
    return f"exit code {trial.exit_code} after {trial.seconds:.0f} s; {found}"


def _observe(workload: Workload, patch: Patch) -> PatchCheck:
    if patch.scope == "startup":
        return PatchCheck(patch, Lifecycle(startup=observe_startup(workload)))
    if patch.scope == "shutdown":
        stored = load_observations().get(patch.service)
        shutdown = observe_shutdown(workload, stored.lifecycle.startup if stored else None)
        return PatchCheck(patch, Lifecycle(shutdown=shutdown))
    for dependency in workload.service.dependencies:
        if dependency.host == patch.dependency:
            observer = dependency_observer(workload, dependency)
            facts = observer.observe_probes() if patch.scope == "probes" else observer.observe_all()
            return PatchCheck(patch, dependencies={dependency.host: facts})
    return PatchCheck(patch, error=f"the service has no dependency {patch.dependency}")
