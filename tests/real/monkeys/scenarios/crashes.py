"""Crashes. Even a sound service loses requests, because the Service keeps choosing the dead pod for a moment."""

from dataclasses import replace
from pathlib import Path

from simian_army.core.evidence.causes import CauseCode
from tests.real.harness.release import POLL, RUN_SECONDS
from tests.real.monkeys.model import Case, Scenario, chaos
from tools.cluster.waiting import until
from tools.weaknesses.catalogue import IMAGES
from tools.weaknesses.images import CONFIGURED_NGINX, PROGRAMS, Contents, Image, base_system
from tools.weaknesses.services import Service
from tools.weaknesses.testbed import Testbed


def _nginx_with_shell() -> Contents:
    files, config = IMAGES["nginx"].contents()
    return files | base_system() | {"/bin/rm": Path("/bin/rm")}, config


def _go_with_user() -> Contents:
    files, config = IMAGES["go"].contents()
    return files, config | {"User": "1234:4321"}


def _wait_for_eviction(testbed: Testbed) -> None:
    def is_evicted() -> bool:
        return not any("ephemeralContainers" in pod["spec"] for pod in testbed.node.pods(testbed.namespace, "app=web"))

    until("the survivor's eviction", is_evicted, RUN_SECONDS, POLL)


_NGINX = replace(IMAGES["nginx"], name="nginx-with-shell", contents=_nginx_with_shell)
_NGINX_IMAGES = (IMAGES["nginx"], _NGINX)
_GO = replace(IMAGES["go"], name="go-with-user", contents=_go_with_user)

# /tmp is an emptyDir, so the socket outlives the container.
_CONFIG = (PROGRAMS / "nginx.conf").read_text().replace("listen 8080;", "listen 8080; listen unix:/tmp/status.sock;")
_STALE_SOCKET = Service(_NGINX.name, CONFIGURED_NGINX, replicas=2, files={"nginx.conf": _CONFIG})
_FIXED = replace(_STALE_SOCKET, command=("sh", "-c", 'rm -f /tmp/status.sock; exec "$@"', "sh", *CONFIGURED_NGINX))
_BEHIND_SHELL = Service(_NGINX.name, ("sh", "-c", "nginx -g 'daemon off;'; exit"), replicas=2)
_IDLE_PARENT = Service(_NGINX.name, ("sh", "-c", "nginx; exec sleep infinity"), replicas=2)
# Only the image names the user, so the first attempt has the wrong one.
_RESTRICTED = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
_DISTROLESS = Service(_GO.name, replicas=2, pod={"securityContext": _RESTRICTED})

_CRASH = chaos("container-crash", "web-*", traffic=True)
_RECOVERS = Case("traffic", "sound", _CRASH, ["passed (lost requests)"], "errors", passed=["web"], allowance=10)
_CRASH_LOOP = Case("traffic", "weak", _CRASH, ["failed"], "errors", failed=["web"], causes=[CauseCode.CRASH_LOOP])
_SURVIVES = Case("traffic", "unfelt", _CRASH, ["inconclusive"], "nothing", during=_wait_for_eviction)


def _scenario(name: str, web: Service, case: Case, *images: Image) -> Scenario:
    values = {"config": {"platforms": {"kubernetes": {"exec": True}}}}
    return Scenario(name, {"web": web}, [case], images=images, rate=20, chart_values=values)


SCENARIOS = (
    _scenario("crash-weak", _STALE_SOCKET, _CRASH_LOOP, *_NGINX_IMAGES),
    _scenario("crash-sound", _FIXED, _RECOVERS, *_NGINX_IMAGES),
    _scenario("crash-go", _DISTROLESS, _RECOVERS, _GO),
    _scenario("crash-jvm", Service("java", replicas=2), _RECOVERS),
    _scenario("crash-shell", _BEHIND_SHELL, _RECOVERS, *_NGINX_IMAGES),
    _scenario("crash-idle", _IDLE_PARENT, _SURVIVES, *_NGINX_IMAGES),
)
