"""The servers and targets for the revert benchmark, and the baseline's plain HTTP requests that revert a fault."""

import json
import ssl
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlencode, urlsplit
from urllib.request import Request, urlopen

from benchmarks.parts.server import server_process
from simian_army.app.platforms import EMBEDDED_URLS
from simian_army.core.events.event import HeldFault
from simian_army.embedded.aws import REGION
from simian_army.embedded.toxiproxy.server import ToxiServer
from simian_army.platforms.aws.marks import to_tags
from tools.cluster import build
from tools.cluster.plane import Cluster
from tools.cluster.toxi import Toxi

Change = tuple[str, str, Mapping[str, str], bytes]
"""Method, path, headers and body of a request."""


@dataclass(frozen=True, slots=True)
class Server:
    """A server with targets.

    - ``section``: its configuration section. ``environment`` holds the variables that commands need to reach it.
    - ``headers``, ``tls``: settings for a bare client. ``last_write`` returns the time of the last write response,
      or None if unknown.
    """

    url: str
    section: str
    environment: Mapping[str, str]
    last_write: Callable[[], datetime | None] = lambda: None
    headers: Mapping[str, str] = field(default_factory=dict)
    tls: ssl.SSLContext | None = None

    def connect(self) -> HTTPConnection:
        """Return a persistent connection."""
        address = urlsplit(self.url).netloc
        return HTTPSConnection(address, context=self.tls) if self.tls else HTTPConnection(address)


@dataclass(frozen=True, slots=True)
class Place:
    """A fault on a platform: its monkey's configuration, and the requests that undo it.

    ``most`` is the maximum number of faults to measure, unless ``--faults`` overrides it.
    """

    title: str
    platform: str
    fault: str
    monkey: str
    targets: str
    start: Callable[[int], AbstractContextManager[Server]]
    undo: Callable[[Server, Sequence[HeldFault]], list[Change]]
    most: int = 10_000


@contextmanager
def embedded(platform: str, count: int) -> Iterator[Server]:
    with server_process(platform, count) as server:
        urls = {EMBEDDED_URLS: json.dumps({platform: server.url})}
        yield Server(
            server.url,
            "{embedded: true, opt_in: ['*']}" if platform == "toxiproxy" else "{embedded: true}",
            urls,
            server.last_write,
        )


@contextmanager
def embedded_aws(count: int) -> Iterator[Server]:
    with embedded("aws", count) as server:
        tags = {"ResourceType": "instance", "Tag.1.Key": "simian-army/chaos", "Tag.1.Value": "enabled"}
        body = {"Action": "RunInstances", "ImageId": "ami-0123456789abcdef0", "InstanceType": "t3.micro"}
        body |= {"MinCount": str(count), "MaxCount": str(count)}
        body |= {f"TagSpecification.1.{name}": value for name, value in tags.items()}
        with urlopen(Request(server.url, _form(body), EC2), timeout=600):
            pass
        yield server


@contextmanager
def real_toxiproxy(count: int) -> Iterator[Server]:
    with ExitStack() as closing:
        url, _ = toxiproxy_server(closing, real=True)
        proxy = {"listen": "127.0.0.1:0", "upstream": "127.0.0.1:9", "enabled": True}
        body = json.dumps([{"name": f"proxy-{number}", **proxy} for number in range(count)]).encode()
        with urlopen(Request(f"{url}/populate", body, JSON), timeout=60):
            pass
        yield Server(url, f'{{endpoints: ["{url}"], opt_in: ["*"]}}', {})


@contextmanager
def real_kubernetes(count: int) -> Iterator[Server]:
    with Cluster(nodes=count) as cluster:
        position = cluster.audit_mark()

        def last_write() -> datetime:
            return max(call.done for call in cluster.calls(position) if call.writes and call.resource == "nodes")

        yield Server(
            cluster.server,
            f"{{context: {cluster.context}, cluster_uid: {cluster.uid}}}",
            {"KUBECONFIG": str(cluster.kubeconfig)},
            last_write,
            {"Authorization": f"Bearer {cluster.admin.token}"},
            ssl.create_default_context(cafile=str(cluster.ca)),
        )


def toxiproxy_server(closing: ExitStack, *, real: bool) -> tuple[str, str]:
    """Start toxiproxy, the real one if requested and it builds. Return its API URL, and ``real`` or ``embedded``."""
    if real:
        try:
            build.toxiproxy()
        except build.CannotBuildError as error:
            print(f"  {error}")
        else:
            folder = Path(closing.enter_context(TemporaryDirectory(prefix="simian-bench-")))
            return closing.enter_context(Toxi(folder)).url, "real"
    return closing.enter_context(ToxiServer()).url, "embedded"


def delete_toxics(server: Server, faults: Sequence[HeldFault]) -> list[Change]:
    del faults
    with urlopen(f"{server.url}/proxies", timeout=60) as answer:
        proxies = json.load(answer)
    return [
        ("DELETE", f"/proxies/{name}/toxics/{toxic['name']}", {}, b"")
        for name, proxy in proxies.items()
        for toxic in proxy["toxics"]
    ]


def uncordon_nodes(server: Server, faults: Sequence[HeldFault]) -> list[Change]:
    headers = {"Content-Type": "application/merge-patch+json"}
    body = b'{"spec": {"unschedulable": null}}'
    names = [held.fault.target.name for held in faults]
    return [("PATCH", f"/api/v1/nodes/{name}", {**server.headers, **headers}, body) for name in names]


def start_instances(server: Server, faults: Sequence[HeldFault]) -> list[Change]:
    """Return one request that starts all instances, and one per instance that removes its mark if unchanged."""
    del server
    marks = {held.fault.target.id.rpartition("/")[2]: to_tags(held.mark) for held in faults}
    forms = [{"Action": "StartInstances", **{f"InstanceId.{number}": name for number, name in enumerate(marks, 1)}}]
    for name, tags in marks.items():
        form = {"Action": "DeleteTags", "ResourceId.1": name}
        for number, (key, value) in enumerate(tags.items(), 1):
            form |= {f"Tag.{number}.Key": key, f"Tag.{number}.Value": value}
        forms.append(form)
    return [("POST", "/", EC2, _form(form)) for form in forms]


def _form(parameters: Mapping[str, str]) -> bytes:
    return urlencode({"Version": "2016-11-15", **parameters}).encode()


SLOW_SERVER = 100
"""The number of faults for the embedded AWS server, where injecting 1,000 takes minutes."""

JSON = {"Content-Type": "application/json"}
EC2 = {
    "Content-Type": "application/x-www-form-urlencoded",
    "Authorization": f"AWS4-HMAC-SHA256 Credential=x/20260101/{REGION}/ec2/aws4_request, SignedHeaders=, Signature=",
}
TOXICS = ("toxiproxy", "proxy-latency", "use: latency", "proxy")
CORDONS = ("kubernetes", "node-cordon", "use: chaos, with: {fault: node-cordon}", "node")
STOPS = ("aws", "instance-stop", "use: chaos, with: {fault: instance-stop}", "instance")
PLACES: Mapping[str, Place] = {
    "toxics": Place("toxics, embedded toxiproxy", *TOXICS, partial(embedded, "toxiproxy"), delete_toxics),
    "cordons": Place("cordons, embedded Kubernetes", *CORDONS, partial(embedded, "kubernetes"), uncordon_nodes),
    "stops": Place("stopped instances, embedded AWS", *STOPS, embedded_aws, start_instances, SLOW_SERVER),
    "real-toxics": Place("toxics, toxiproxy 2.12", *TOXICS, real_toxiproxy, delete_toxics),
    "real-cordons": Place("cordons, kube-apiserver", *CORDONS, real_kubernetes, uncordon_nodes),
}
