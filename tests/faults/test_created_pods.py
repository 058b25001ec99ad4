"""The pods that a fault creates are checked against the cluster first, and run as a user that it accepts."""

from collections.abc import Callable

import pytest

from simian_army.core.util.errors import Forbidden, PlatformError, Refused
from simian_army.faults.kubernetes.common.pods import USER, pod_user
from tests.faults.fake_port import FakePort
from tests.faults.services import service

RATIO = 'pods "x" is forbidden: cpu max limit to request ratio per Container is 4, but provided ratio is 20'


def failing(error: Exception) -> Callable[..., None]:
    def fail(*_: object) -> None:
        raise error

    return fail


@pytest.mark.parametrize(
    ("uid_range", "user"), [("1000650000/10000", 1000650000), ("1000-1999", 1000), ("all", USER), ("", USER)]
)
def test_on_openshift_pods_run_as_the_first_user_of_their_namespace(uid_range: str, user: int) -> None:
    port = service()
    port.nearby["namespace"] = [
        {"metadata": {"name": "shop", "annotations": {"openshift.io/sa.scc.uid-range": uid_range}}}
    ]
    assert pod_user(port, "shop") == user


def test_elsewhere_they_run_as_the_user_of_the_image(monkeypatch: pytest.MonkeyPatch) -> None:
    assert pod_user(service(), "shop") == USER

    monkeypatch.setattr(FakePort, "find_by_name", failing(Forbidden("403")))
    assert pod_user(service(), "shop") == USER


def test_no_user_is_guessed_while_the_server_does_not_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FakePort, "find_by_name", failing(PlatformError("no response within 10 s")))
    with pytest.raises(PlatformError, match="no response"):
        pod_user(service(), "shop")


def test_limits_that_proxy_pods_exceed_are_found_before_the_fault() -> None:
    port = service(ports=[{"port": 80, "targetPort": 8080}])
    port.errors["try_create pod"] = Refused(RATIO)
    with pytest.raises(Refused, match="ratio per Container is 4"):
        port.prepare("service-latency")
    assert port.prepare("service-latency")
