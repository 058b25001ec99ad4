"""What else happens during a delay: a broken release, and a liveness kill that looks like a clean exit."""

from dataclasses import replace

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.report import Criterion
from tests.real.monkeys.model import FRONTEND, Case, Scenario
from tests.real.monkeys.workloads import PLAIN_GO, nginx_proxy
from tools.cluster.api import Obj
from tools.cluster.waiting import pause
from tools.weaknesses.services import BACKEND, Service
from tools.weaknesses.testbed import Testbed

COPING_SECONDS = 5
"""How long the caller copes with the delay before the release."""

_GATEWAY = Service(PLAIN_GO.name, env={"UPSTREAM": f"http://{BACKEND.address}/products"}, dependencies=(BACKEND,))
_NGINX = replace(
    nginx_proxy(BACKEND.address, "/products"), dependencies=(BACKEND,), liveness_path="/products", startup_probe=False
)


def _delay(milliseconds: int, **settings: object) -> Obj:
    """Return a monkey whose fault only the harm ends. Its hold includes the proxy's start, which may be slow."""
    monkey = {"use": "latency", "select": {"names": [BACKEND.host]}, "hold": "3m", "with": {"latency": milliseconds}}
    return monkey | settings


def _release_wrong_port(testbed: Testbed) -> None:
    pause(COPING_SECONDS)
    admin = testbed.node.admin
    path = f"{testbed.deployments}/{FRONTEND}"
    (container,) = admin.get(path)["spec"]["template"]["spec"]["containers"]
    container["env"] = [{"name": "UPSTREAM", "value": "http://localhost:1/products"}]
    admin.patch(path, {"spec": {"template": {"spec": {"containers": [container]}}}})


def _confirm_clean_exit(testbed: Testbed) -> Criterion:
    (pod,) = testbed.node.pods(testbed.namespace, f"app={FRONTEND}")
    (status,) = pod["status"]["containerStatuses"]
    ended = status["state"].get("terminated") or status["lastState"].get("terminated") or {}
    return Criterion("nginx exits with 0", ended.get("exitCode") == 0, f"exit code {ended.get('exitCode')}")


SCENARIOS = (
    Scenario(
        "release",
        {"web": _GATEWAY},
        [
            Case(
                "latency",
                "disturbed",
                _delay(300, callers=True),
                ["inconclusive"],
                "errors",
                during=_release_wrong_port,
                mentions=["release of monkeys-release/web"],
            )
        ],
        images=[PLAIN_GO],
        needs="nothing",
    ),
    Scenario(
        "nginx-liveness",
        {"web": _NGINX},
        [
            Case(
                "latency",
                "weak",
                _delay(5000),
                ["failed"],
                "errors",
                failed=["web"],
                causes=[CauseCode.LIVENESS_PROBE],
                confirm=_confirm_clean_exit,
                is_testable=False,  # a test cannot change the dependency's address in nginx.conf
            )
        ],
        needs="nothing",
    ),
)
