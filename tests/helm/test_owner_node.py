"""An owner who has only the role ``edit`` goes from opting in to a closed failure, in a restricted fleet."""

import json
import re
import shlex
from dataclasses import dataclass

import pytest

from simian_army.core.model.owner_retests import RETEST
from tests.helm.chart import CHART, RELEASE
from tests.helm.release import SHOP, Release, monkey
from tests.helm.users import PLUGIN, User
from tools.cluster.waiting import until

pytestmark = pytest.mark.timeout(580, func_only=True)

CAUSE = "the ConfigMap was deleted"
PATIENCE = 180
"""Seconds to wait for a scheduled run, its verdict and the summary."""


@dataclass(frozen=True)
class Owner:
    """Runs kubectl, and appends the commands and their output to ``transcript.txt`` in the user's folder."""

    user: User

    def run(self, *words: str) -> None:
        done = self.user.kubectl(*words)
        self._note(words, done.stdout + done.stderr)
        assert done.returncode == 0, done.stderr

    def wait_for(self, pattern: str, *words: str) -> re.Match[str]:
        """Repeat a command until its output, without line breaks, matches a pattern."""

        def search() -> re.Match[str] | None:
            done = self.user.kubectl(*words)
            output = done.stdout + done.stderr
            (self.user.folder / "latest.txt").write_text(output)  # shows why a wait timed out
            match = re.search(pattern, " ".join(output.replace("\\\n", "").split()))
            if match:
                self._note(words, output)
            return match

        return until(f"`{shlex.join(words)}` to print {pattern}", search, PATIENCE, 3)

    def _note(self, words: tuple[str, ...], output: str) -> None:
        with (self.user.folder / "transcript.txt").open("a") as transcript:
            transcript.write(f"$ kubectl {shlex.join(words)}\n{output}\n")


def test_owner_closes_a_failure_without_an_operator(release, tmp_path):
    node = release.node
    for name in ("api", "front"):
        node.workload(SHOP, name, 2)
    owner = Owner(User.create(node, SHOP, "owner", tmp_path))
    node.kubectl("-n", SHOP, "create", "rolebinding", "owner", "--clusterrole=edit", f"--serviceaccount={SHOP}:owner")
    create_settings = ("-n", SHOP, "create", "configmap", "settings", "--from-literal=COLOUR=blue")
    node.kubectl(*create_settings)
    node.kubectl("-n", SHOP, "set", "env", "deployment/api", "--from=configmap/settings")
    node.kubectl("-n", SHOP, "set", "env", "deployment/front", "API_URL=http://api:80")
    node.settle(SHOP)
    install_restricted(release)
    why = (*PLUGIN, "why", f"{SHOP}/api")

    owner.wait_for("simian-army/chaos=enabled", *why)
    owner.run("-n", SHOP, "label", "deployment", "api", "front", "simian-army/chaos=enabled")
    owner.run("-n", SHOP, "annotate", "deployment", "api", "front", "simian-army/request=/")
    owner.wait_for("is eligible.*pod-evict", *why)

    owner.run("-n", SHOP, "delete", "configmap", "settings")
    suggested = owner.wait_for(rf"kubectl ([^`]*? annotate [^`]*?{RETEST}='(\w+): TEXT')", *why)
    failed_run = suggested[2]
    list_events = ("-n", SHOP, "events", "--for=deployment/api")
    owner.wait_for(
        f"ChaosTestFailed .* annotate deployment api --overwrite {RETEST}='{failed_run}: TEXT'", *list_events
    )
    owner.wait_for(RETEST, *PLUGIN, "inject", "--retest", failed_run, "--target", f"{SHOP}/api")

    command = suggested[1].rpartition("kubectl ")[2].replace("TEXT", CAUSE)
    owner.run(*shlex.split(command))
    owner.wait_for("retest waits until the workload has rolled out", *why)
    owner.run(*create_settings)
    owner.wait_for("at the earliest|is retesting", *why)
    owner.wait_for(f"ChaosTestFixed .* {SHOP}/api in run {failed_run} is closed", *list_events)
    owner.wait_for("^(?!.*Failing since).*: passed", *why)

    events = [json.loads(line) for line in release.simian("audit", "--json", "--last", "1000").splitlines()]
    assert [event for event in events if event["event"] == "requested"] == []
    assert [event["data"]["author"] for event in events if event["event"] == "analysed"] == ["an unnamed editor"]
    retests = [event["data"]["retest"]["run"] for event in events if "retest" in event["data"]]
    assert retests in ([], [failed_run])  # the random fault comes first, and may close the failure
    workloads = json.loads(release.simian("coverage", "--json"))["workloads"]
    assert [workload["id"] for workload in workloads if workload["state"] == "failed"] == []


def install_restricted(release: Release) -> None:
    pods = monkey("pods", "pod-evict", "app=api", every="1m", traffic=True, callers=True)
    values = release.values([pods]) | {"operators": {"restricted": True}}
    values["config"]["safety"] |= {"recovery_limit": "25s", "by_hand": {"faults": ["pod-evict"]}}
    values["config"]["observe"] = {"summaries": True}
    release.run("install", RELEASE, str(CHART), "-f", str(release.helm.values(values)), "--wait", "--timeout", "150s")
