"""The errors that the Kubernetes, AWS and toxiproxy adapters raise when their server fails.

A write is sent once. If it may have been applied, the error is Unknown; any other error means that nothing changed.
A read is tried three times.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from botocore import exceptions
from botocore.parsers import ResponseParserError

from simian_army.core.model.entities import Fault, Json, Selector, Target
from simian_army.core.util.errors import (
    Conflict,
    EvictionRefused,
    Forbidden,
    Gone,
    PlatformError,
    Refused,
    SimianError,
    Unknown,
)
from simian_army.faults.aws.instance_stop import InstanceStop
from simian_army.faults.kubernetes.node_cordon import NodeCordon
from simian_army.faults.toxiproxy.proxy_latency import ProxyLatency
from simian_army.platforms.aws.denials import StaleCredentials
from simian_army.platforms.aws.request import Call, error_of
from simian_army.platforms.kubernetes.api import kinds
from simian_army.platforms.kubernetes.api.errors import ForbiddenByRbac
from simian_army.platforms.kubernetes.api.request import Call as KubernetesCall
from simian_army.platforms.kubernetes.platform import Kubernetes
from simian_army.testing import FakeClock
from tests.platforms.aws import stub as aws
from tests.platforms.aws import world
from tests.platforms.kubernetes import stub as kubernetes
from tests.platforms.toxiproxy import stub as toxiproxy
from tests.platforms.toxiproxy.stub import toxi_error
from tests.refusing import refusing_port
from tests.stub_server import Answer, Reply, Request, StubServer, close, hang, serving, trickle

POD = Target("kubernetes", "pod", "uid-shop-web", "web", "shop", "", None, {})
SCOPE = f"{world.HOME}/{world.NORTH}"
NODE = Target("kubernetes", "node", "uid--n1", "n1", "", "", None, {})
INSTANCE = Target("aws", "instance", f"arn:aws:ec2:{world.NORTH}:{world.HOME}:instance/i-1", "i-1", SCOPE, "", None, {})


@dataclass(frozen=True)
class Adapter:
    """One platform: its changes, by the name that ``name_of`` gives to their requests, and what reads are answered.

    ``fault_kind`` is one of its kinds of fault, with the undo of a fault.
    """

    connect: Callable[..., AbstractContextManager[Any]]
    read: Callable[[Any], object]
    changes: Mapping[str, Callable[[Any], object]]
    name_of: Callable[[Request], str]
    answer_read: Callable[[Request], Reply]
    server_error: Reply
    fault_kind: Callable[[Any], Any]
    undo: Json


def answer_aws_read(request: Request) -> Reply:
    is_login = aws.action_of(request) == "GetCallerIdentity"
    return aws.caller(world.HOME) if is_login else aws.reservations(aws.instance("i-1"))


ADAPTERS = {
    "kubernetes": Adapter(
        kubernetes.connected,
        lambda cluster: cluster.get(POD),
        {
            "POST": lambda cluster: cluster.evict(POD),
            "DELETE": lambda cluster: cluster.delete(POD),
            "PATCH": lambda cluster: cluster.patch(POD, []),
        },
        lambda request: request.method,
        lambda _: Reply(200, kubernetes.pod("web", "shop")),
        kubernetes.status(500, "broken"),
        NodeCordon,
        {"unschedulable": False},
    ),
    "aws": Adapter(
        world.connected,
        lambda cloud: cloud.find(Selector("instance")),
        {
            "StopInstances": lambda cloud: cloud.stop(INSTANCE),
            "StartInstances": lambda cloud: cloud.start(INSTANCE),
            "TerminateInstances": lambda cloud: cloud.terminate(INSTANCE),
        },
        aws.action_of,
        answer_aws_read,
        aws.ec2_error("InternalError", status=500),
        InstanceStop,
        {"state": "running"},
    ),
    "toxiproxy": Adapter(
        toxiproxy.connected,
        lambda links: links.find(Selector("proxy")),
        {
            "POST": lambda links: links.add(
                toxiproxy.at(links.servers[0].endpoint, "p"), toxiproxy.MARK, toxiproxy.LATENCY
            )
        },
        lambda request: request.method,
        lambda request: Reply(
            200, toxiproxy.proxy("p") if request.path == "/proxies/p" else {"p": toxiproxy.proxy("p")}
        ),
        toxi_error(500, "broken"),
        ProxyLatency,
        {},
    ),
}
every_adapter = pytest.mark.parametrize("adapter", ADAPTERS.values(), ids=list(ADAPTERS))


@contextmanager
def failing(adapter: Adapter, answer: Callable[[], Answer], **options: Any) -> Iterator[tuple[Any, StubServer]]:
    """Connect the adapter to a server that answers reads well, and every change with ``answer``."""

    def respond(request: Request) -> Answer:
        return answer() if adapter.name_of(request) in adapter.changes else adapter.answer_read(request)

    with serving(respond) as server, adapter.connect(server.url, clock=FakeClock(), **options) as platform:
        yield platform, server


def sent(adapter: Adapter, server: StubServer) -> list[str]:
    """The changes that the server was asked for."""
    return [name for name in map(adapter.name_of, server.requests) if name in adapter.changes]


FAILURES: dict[str, Answer] = {
    "a server error": Reply(500, "broken"),
    "a page of HTML": Reply(200, "<html>sign in</html>"),
    "half an answer": Reply(200, '{"kind":', {"Content-Length": "100", "Connection": "close"}),
    "no answer": close,
}


@every_adapter
@pytest.mark.parametrize("answer", FAILURES.values(), ids=list(FAILURES))
def test_a_change_that_may_have_happened_is_unknown_and_is_sent_once(adapter: Adapter, answer: Answer) -> None:
    with failing(adapter, lambda: answer) as (platform, server):
        for change in adapter.changes.values():
            with pytest.raises(Unknown, match=server.url):
                change(platform)
        assert sent(adapter, server) == list(adapter.changes)


@pytest.mark.slow
@every_adapter
def test_a_change_without_an_answer_in_time_is_unknown_and_is_sent_once(adapter: Adapter) -> None:
    name, change = next(iter(adapter.changes.items()))
    with failing(adapter, lambda: hang, timeout=1.0) as (platform, server):
        with pytest.raises(Unknown, match="sent, but no "):
            change(platform)
        assert sent(adapter, server) == [name]


@every_adapter
def test_a_change_that_could_not_be_sent_did_not_happen_and_a_redirect_is_not_followed(adapter: Adapter) -> None:
    change = next(iter(adapter.changes.values()))
    with refusing_port() as port, adapter.connect(f"http://127.0.0.1:{port}", clock=FakeClock()) as platform:
        with pytest.raises(PlatformError, match="cannot be reached|connection failed") as raised:
            change(platform)
        assert not isinstance(raised.value, Unknown)
    with failing(adapter, lambda: Reply(302, "", {"Location": "/elsewhere"})) as (platform, server):
        with pytest.raises(PlatformError):
            change(platform)
        assert "/elsewhere" not in {request.path for request in server.requests}


@every_adapter
def test_a_read_is_tried_three_times(adapter: Adapter) -> None:
    broken = adapter.server_error
    answers = [broken, broken, None, broken, broken, broken]

    def respond(request: Request) -> Reply:
        is_login = adapter is ADAPTERS["aws"] and adapter.name_of(request) == "GetCallerIdentity"
        return (None if is_login else answers.pop(0)) or adapter.answer_read(request)

    with serving(respond) as server, adapter.connect(server.url, clock=FakeClock()) as platform:
        assert adapter.read(platform)
        with pytest.raises(PlatformError, match=server.url) as raised:
            adapter.read(platform)
        assert not isinstance(raised.value, Unknown)
        assert answers == []


BAD_ANSWERS: dict[str, Answer] = {
    "a captive portal": Reply(200, "<html><body>log in</body></html>"),
    "half an answer": Reply(200, '{"kind": "PodLi'),
    "a list": Reply(200, "[1, 2]"),
    "an error": Reply(500, "oh no"),
    "none": hang,
}


@pytest.mark.slow
@every_adapter
@pytest.mark.parametrize("answer", BAD_ANSWERS.values(), ids=list(BAD_ANSWERS))
def test_every_call_that_is_not_answered_well_is_an_error_that_says_where(adapter: Adapter, answer: Answer) -> None:
    timeout = 0.05 if answer is hang else 10.0
    with (
        serving(lambda _: answer) as server,
        adapter.connect(server.url, clock=FakeClock(), timeout=timeout) as platform,
    ):
        kind = adapter.fault_kind(platform)
        mark = toxiproxy.MARK
        target = {"node": NODE, "instance": INSTANCE}.get(kind.target_kind) or toxiproxy.at(server.url, "p")
        fault = Fault(kind.name, target, {"latency": 50} if kind.target_kind == "proxy" else {}, undo=adapter.undo)
        for call in (
            lambda: platform.find(Selector(kind.target_kind)),
            lambda: platform.read(target),
            lambda: platform.identity(target),
            platform.identities,
            lambda: list(platform.marked()),
            lambda: kind.prepare(fault),
            lambda: kind.inject(fault, mark),
            lambda: kind.observe(fault),
            lambda: kind.revert(fault, mark),
        ):
            with pytest.raises((PlatformError, Refused), match=r"127\.0\.0\.1:\d+") as raised:
                call()
            assert isinstance(raised.value, PlatformError), "a refusal would say that nothing was changed"


DENIED = 'admission webhook "gate.example.com" denied the request: no hogs'
QUOTA = 'pods "hog" is forbidden: exceeded quota: small, requested: cpu=1, used: cpu=0, limited: cpu=500m'
POLICY = "pods \"hog\" is forbidden: ValidatingAdmissionPolicy 'calm' with binding 'all' denied request: no"
ROLE = r'add to a Role in namespace shop: .*"pods/eviction".*verbs: \["create"\]'
status = kubernetes.status
ec2_error = aws.ec2_error
REFUSALS: list[tuple[str, Reply, type[SimianError], str]] = [
    ("kubernetes", status(403, "User x cannot"), ForbiddenByRbac, ROLE),
    ("kubernetes", status(409, "Precondition failed: UID in precondition: a, UID in object meta: b"), Gone, "UID"),
    ("kubernetes", status(409, "the UID in the precondition (a) does not match the UID in record (b)"), Gone, "UID"),
    ("kubernetes", status(409, "the ResourceVersion in the precondition (1) does not match"), Conflict, "Version"),
    ("kubernetes", Reply(409, {"details": 7, "message": 8}), Conflict, "409 8"),
    ("kubernetes", status(429, "Cannot evict", [{"message": "budget web-pdb needs 4"}]), Refused, "web-pdb needs 4"),
    ("kubernetes", status(500, "This pod has more than one PodDisruptionBudget"), Refused, "more than one"),
    ("kubernetes", status(403, QUOTA), Refused, "cpu=500m$"),
    ("kubernetes", status(400, DENIED), EvictionRefused, "no hogs$"),
    ("kubernetes", status(422, POLICY, [{"message": "calm"}]), Refused, "denied request: no$"),
    ("aws", ec2_error("UnauthorizedOperation", "x" * 5000, 403), Forbidden, "add the action ec2:StopInstances to"),
    ("aws", ec2_error("ExpiredToken"), StaleCredentials, "renew the credentials"),
    ("aws", ec2_error("InvalidInstanceID.NotFound"), Gone, "NotFound"),
    ("aws", ec2_error("ValidationError", "AutoScalingGroup name not found - null"), Gone, "name not found"),
    ("aws", ec2_error("ValidationError", "Value at 'x' failed"), Refused, "Value at"),
    ("aws", ec2_error("InsufficientInstanceCapacity", status=500), Refused, "InsufficientInstanceCapacity"),
    ("aws", ec2_error("SomethingNew"), Refused, "SomethingNew"),
    ("aws", ec2_error("RequestTimeout", status=408), Unknown, "may have been applied"),
    ("toxiproxy", toxi_error(409, "toxic already exists"), Refused, "409 toxic already exists"),
    ("toxiproxy", Reply(403, "User agent not allowed\n"), Forbidden, "has no authentication"),
    ("toxiproxy", toxi_error(404, "proxy not found"), Gone, "proxy not found"),
    ("toxiproxy", Reply(404, "404 page not found\n"), PlatformError, "check the endpoint"),
    ("toxiproxy", Reply(429, "slowly"), PlatformError, "429 'slowly'"),
]


@pytest.mark.parametrize(("name", "answer", "error", "words"), REFUSALS)
def test_a_refused_change_says_who_can_help(name: str, answer: Reply, error: type[SimianError], words: str) -> None:
    adapter = ADAPTERS[name]
    change = next(iter(adapter.changes))
    with failing(adapter, lambda: answer) as (platform, server):
        with pytest.raises(error, match=words) as raised:
            adapter.changes[change](platform)
        assert type(raised.value) is error
        assert len(str(raised.value)) < 700
        assert sent(adapter, server) == [change]


def test_only_the_api_server_itself_can_say_that_an_object_is_gone() -> None:
    for answer in (Reply(404, "default backend - 404"), Reply(410, "<html>"), status(410, "too old resource version")):
        with serving(lambda _, answer=answer: answer) as server, kubernetes.connected(server.url) as cluster:
            with pytest.raises(PlatformError, match=str(answer.status)) as raised:
                cluster.get(POD)
            assert not isinstance(raised.value, Gone)
    with serving(lambda _: status(404, 'pods "web" not found')) as server, kubernetes.connected(server.url) as cluster:
        assert cluster.get(POD) is None


@pytest.mark.slow
def test_slow_toxiproxy_response_times_out() -> None:
    adapter = ADAPTERS["toxiproxy"]
    with serving(lambda _: trickle(b"HTTP/1.1 200 OK\r\n\r\n")) as server:
        with (
            adapter.connect(server.url, timeout=0.2) as platform,
            pytest.raises(PlatformError, match="did not complete"),
        ):
            adapter.read(platform)


def test_slow_kubernetes_response_times_out() -> None:
    adapter = ADAPTERS["kubernetes"]
    with serving(lambda _: trickle(b"HTTP/1.1 200 OK\r\n\r\n")) as server:
        with adapter.connect(server.url, timeout=0.2) as platform, pytest.raises(PlatformError, match="timed out"):
            adapter.read(platform)


@pytest.mark.parametrize(
    ("headers", "waited"),
    [(["1", "1", "1"], 2.0), (["1", "2"], 1.0), (["16"], 0.0), (["\u00b2", "soon", ""], 0.5)],
)
def test_a_read_of_one_object_never_asks_sooner_than_an_overloaded_kubernetes_wants(
    headers: list[str], waited: float
) -> None:
    assert wait_for(headers, lambda cluster: cluster.get(POD)) == waited


@pytest.mark.parametrize(("headers", "waited"), [(["4", "5", "9"], 9.0), (["4", "7"], 4.0), (["16"], 0.0)])
def test_a_list_waits_for_an_overloaded_kubernetes_as_long_as_its_time_limit_allows(
    headers: list[str], waited: float
) -> None:
    assert wait_for(headers, lambda cluster: cluster.client.read(KubernetesCall("list", kinds.POD))) == waited


def wait_for(headers: Sequence[str], read: Callable[[Kubernetes], object]) -> float:
    """Return how many seconds a read waits in all for a server that sends these values of Retry-After."""
    retry_after = iter(headers)
    clock = FakeClock(ticks=0)
    overloaded = status(429, "too many")
    with serving(lambda _: replace(overloaded, headers={"Retry-After": next(retry_after)})) as server:
        with kubernetes.connected(server.url, clock=clock, timeout=10.0) as cluster:
            with pytest.raises(PlatformError, match="overloaded"):
                read(cluster)
    assert next(retry_after, None) is None
    return clock.ticks


def test_a_secret_that_could_not_be_deleted_is_an_error_and_no_refusal() -> None:
    """A refusal would say that nothing of the fault is left."""
    with serving(lambda _: status(429, "slow down")) as server, kubernetes.connected(server.url) as cluster:
        with pytest.raises(PlatformError, match=r"the Secret shop/kept could not be deleted: .*slow down"):
            cluster.secrets().delete_secret("shop", "kept")


URL = "http://127.0.0.1"
NOT_SENT = [
    exceptions.EndpointConnectionError(endpoint_url=URL),
    exceptions.ConnectTimeoutError(endpoint_url=URL),
    exceptions.ProxyConnectionError(proxy_url=URL),
    exceptions.SSLError(endpoint_url=URL, error="x"),
    exceptions.ParamValidationError(report="x"),
]
NO_CREDENTIALS = [
    exceptions.NoCredentialsError(),
    exceptions.UnauthorizedSSOTokenError(),
    exceptions.LoginRefreshRequired(),
    exceptions.ProfileNotFound(profile="ops"),
    exceptions.MissingDependencyException(msg="botocore[crt] is needed"),
]
PERHAPS_SENT = [
    exceptions.ReadTimeoutError(endpoint_url=URL),
    exceptions.ConnectionClosedError(endpoint_url=URL),
    exceptions.PaginationError(message="x"),
    exceptions.ClientError({}, "StopInstances"),
    ResponseParserError("<html>"),
    RuntimeError("credentials are still expired"),
]


@pytest.mark.parametrize(
    ("errors", "kind"), [(NOT_SENT, PlatformError), (NO_CREDENTIALS, Forbidden), (PERHAPS_SENT, Unknown)]
)
def test_only_a_change_that_was_sent_may_have_happened(errors: list[Exception], kind: type[SimianError]) -> None:
    change = Call("ec2", "StopInstances", act=True)
    read = Call("ec2", "DescribeInstances")
    for error in errors:
        assert type(error_of(change, error)) is kind, error
        assert type(error_of(read, error)) is (PlatformError if kind is Unknown else kind), error
        assert ("may have been applied" in str(error_of(change, error))) is (kind is Unknown)


@every_adapter
def test_a_configured_server_is_asked_without_the_proxies_and_credentials_of_the_user(
    adapter: Adapter, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def answer(request: Request) -> Reply:
        return replace(adapter.answer_read(request), headers={"Set-Cookie": "a=b"})

    with refusing_port() as port, serving(answer) as server:
        elsewhere = f"http://127.0.0.1:{port}"
        login = {"name": "a", "cluster": {"server": elsewhere}, "user": {"token": "t"}}
        context = {"name": "a", "context": {"cluster": "a", "user": "a"}}
        kubeconfig = {"current-context": "a", "contexts": [context], "clusters": [login], "users": [login]}
        aws_config = f"[default]\nendpoint_url = {elsewhere}\ncredential_process = /bin/false\nretry_mode = x\n"
        files = {
            "NETRC": "machine 127.0.0.1 login me password secret\n",
            "KUBECONFIG": json.dumps(kubeconfig),
            "AWS_CONFIG_FILE": aws_config,
            "AWS_SHARED_CREDENTIALS_FILE": aws_config,
        }
        for name, content in files.items():
            (tmp_path / name).write_text(content)
            monkeypatch.setenv(name, str(tmp_path / name))
        for name in ("http_proxy", "HTTP_PROXY", "all_proxy", "AWS_ENDPOINT_URL"):
            monkeypatch.setenv(name, elsewhere)
        for name, value in (("AWS_PROFILE", "x"), ("AWS_MAX_ATTEMPTS", "x"), ("AWS_USE_FIPS_ENDPOINT", "true")):
            monkeypatch.setenv(name, value)
        for name in ("no_proxy", "NO_PROXY"):
            monkeypatch.delenv(name, raising=False)
        with adapter.connect(server.url) as platform:
            assert adapter.read(platform) and adapter.read(platform)
        for request in server.requests:
            assert "cookie" not in request.headers
            credentials = request.headers.get("authorization")
            assert credentials is None or "Credential=embedded/" in credentials
