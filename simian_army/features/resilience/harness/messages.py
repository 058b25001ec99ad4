"""The sidecar's configuration, instructions and reports. Times are Unix times, and durations are in seconds."""

from __future__ import annotations  # noqa: TID251

import json
from collections.abc import Sequence
from typing import NamedTuple

TICK = 0.25
LINGER = 1.5
"""How long to keep running after SIGTERM. This gives the agent time to read the log before the pod is removed."""

LAST_CALL = 1.0
"""How long before the end of a timed step each route gets a second request, so that a slow one is in flight."""

STREAM_SAMPLE = 1.0
"""How long to read a response that is known to be endless. Reading for longer would only hold up the next request."""

CONNECT_TIMEOUT = 5.0

BURST_RATE = 200.0
"""How many requests of a burst start per second by default. A simultaneous start could overflow a listen backlog."""

BURST_HOLD = 0.7
"""How long replies stay delayed after a burst's last request has started, so that the pool has time to grow."""

BUSY_WINDOW = 2.0
"""How long a connection counts as busy after it carried data. This bridges the pauses between a migration's queries."""

FORWARD = "forward"
REFUSE = "refuse"
HANG = "hang"
FAIL_OVER = "fail over"
UNREACHABLE = "unreachable"
REJECT = "reject"
DEMOTE = "demote"
"""The proxy's modes. ``proxy.BEHAVIOURS`` defines them."""

HTTP = "HTTP/1"
"""A protocol that the proxy recognises, unless it is encrypted."""

POSTGRESQL = "PostgreSQL"
MYSQL = "MySQL"
REDIS = "Redis"
"""The protocols of the databases that can be demoted."""

ENCRYPTED = "encrypted"
POOLED = "pooled"
UNSUPPORTED = "unsupported"
"""The reasons why a connection to a database cannot be made read-only."""

CONNECT = -1
"""The route of a connection that is only opened and closed."""

REFUSED = "refused"
RESET = "reset"
CLOSED = "closed"
TRUNCATED = "truncated"

# The errors of a request.
#
# The kernel sends a ``RESET`` if a server closes a connection with unread data, or a listener with connections in its
# backlog. ``UNFINISHED`` is a timeout in a body of unknown length. ``WAITING`` marks a request that is in flight.
TIMEOUT = "timeout"
UNFINISHED = "unfinished"
NOT_HTTP = "not-http"
WAITING = "waiting"

# The server's end of a connection, according to the kernel.
ACCEPTED = "accepted"
IN_BACKLOG = "backlog"

READY_SOCKET = "\0simian-test"
"""The abstract Unix socket that the sidecar binds once its proxy is set up. The application starts after that."""

HEADER_FOLDER = "/simian-test-headers"
"""Where the Secrets with header values are mounted, in this container only."""

Headers = Sequence[tuple[str, str]]


class Forward(NamedTuple):
    """A forwarding rule, from a loopback ``address`` and ``port`` to a dependency's real host and port."""

    address: str
    port: int
    to_host: str
    to_port: int


class Spec(NamedTuple):
    """The sidecar's configuration.

    - ``requests``: the HTTP request line and headers of each route.
    - ``secret_headers``: the names of the headers that ``add_secret_headers`` has yet to add to the requests.
    - ``bodies``: the body of each route, as base64.
    - ``writes``: the routes that may change data.
    """

    port: int
    requests: Sequence[str] = ()
    tls: bool = False
    timeout: float = 70.0
    forwards: Sequence[Forward] = ()
    secret_headers: Sequence[str] = ()
    bodies: Sequence[str] = ()
    writes: Sequence[int] = ()


class Step(NamedTuple):
    """The sidecar's instructions for one phase of an experiment.

    - ``mode``: how the proxy handles the application's connections to its dependency.
    - ``rate``, ``seconds``: how many requests to start per second, and for how long (0 means no limit).
    - ``limits``: for each route, how many requests may be in flight. Each one has its own connection.
    - ``patience``: for each route, how long a request holds back the next one. By default, only ``limits`` does.
    - ``connects``: also open connections without a request, which shows whether the application is listening.
    - ``keep_alive``: the routes that are also requested over a persistent connection, until the server ends it.
    - ``endless``: the routes whose responses never end.
    - ``abandons``: first cancel the requests in flight, without recording them.
    - ``detects_http``: find out whether the port speaks HTTP.
    - ``resets``: reset the connections that are broken already, even if the mode continues.
    - ``delay``: how much later each reply from the dependency is delivered.
    - ``burst``, ``burst_rate``: how many concurrent requests to send first, and how many of them to start per second
      (0 means ``BURST_RATE``). The routes with a limit take turns, and the first failure stops the burst. ``delay``
      applies only to the burst. The step's other traffic, and its ``seconds``, begin when the burst is over.
    - ``max_writes``: how many writes the sidecar may send in its lifetime. Only the first step sets this.
    - ``ends_writes``: never send another write.
    - ``headers``: the result of a login, which all further requests get. A pod's steps are public, and never have this.
    - ``ends_traffic``: let the previous step continue as if its ``seconds`` were over. All other fields are ignored.
    - ``is_serial``: within its ``patience``, a request also holds back those of the other routes.
    """

    number: int = 0
    mode: str = FORWARD
    rate: float = 0.0
    limits: Sequence[int] = ()
    patience: Sequence[float] = ()
    seconds: float = 0.0
    connects: bool = False
    keep_alive: Sequence[int] = ()
    endless: Sequence[int] = ()
    abandons: bool = False
    detects_http: bool = False
    resets: bool = False
    delay: float = 0.0
    burst: int = 0
    burst_rate: float = 0.0
    max_writes: int = 0
    ends_writes: bool = False
    headers: Headers = ()
    ends_traffic: bool = False
    is_serial: bool = False


class Request(NamedTuple):
    """One request, or one connection without a request. ``error`` is empty if the whole response arrived.

    - ``calls``, ``connections``: how often the application wrote to its dependency while the request was in flight,
      and how many connections it opened. A new connection also counts as a call.
    - ``position``: 1 for the first request on a persistent connection, and so on; 0 on a connection of its own.
    - ``closes``: True if the response announced that the server would close the connection.
    - ``unframed``: the size of a body that had neither a length nor chunks, and ended with the connection; otherwise
      -1. Such a body looks complete even if it was cut.
    - ``location``: a redirect's target, without the query, fragment and user information, which may hold secrets.
    - ``http_calls``: how many HTTP requests the application sent to its dependency while this one was in flight.
    - ``unkeyed_posts``: how many of those were POSTs without an idempotency key.
    - ``written_after``: how long it took to connect and write the request; all of its time if that never happened.
    - ``server_end``: ``ACCEPTED`` or ``IN_BACKLOG``, as last seen; empty if the kernel does not report it.
    - ``database_writes``: how many statements or commands that may write the application sent to its database.
    """

    start: float
    end: float
    route: int = 0
    status: int = 0
    error: str = ""
    calls: int = 0
    connections: int = 0
    position: int = 0
    closes: bool = False
    unframed: int = -1
    location: str = ""
    http_calls: int = 0
    unkeyed_posts: int = 0
    written_after: float = 0.0
    server_end: str = ""
    database_writes: int = 0

    @property
    def written(self) -> float:
        """When the request had been written."""
        return self.start + self.written_after

    @property
    def seconds(self) -> float:
        """How long the request took, or has waited so far."""
        return self.end - self.start

    @property
    def has_failed(self) -> bool:
        """True if the response was incomplete or had an error status."""
        return bool(self.error) or self.status >= 400


class Network(NamedTuple):
    """The kernel's view of the connections in the sidecar's network namespace.

    ``refusals`` counts failed connection attempts, and is -1 if the kernel does not report them. ``peers`` lists the
    address and port of each server outside the pod to which a connection is open, and ``contacted`` of each one to
    which a connection has ever been seen. ``sees_closed`` is True if the kernel is known to list closed connections;
    otherwise ``contacted`` may lack servers to which connections are short.
    """

    refusals: int = -1
    peers: Sequence[tuple[str, int]] = ()
    contacted: Sequence[tuple[str, int]] = ()
    sees_closed: bool = False


class Burst(NamedTuple):
    """The progress of the latest burst.

    - ``sent``, ``failed``: how many of its requests have started, and how many have failed.
    - ``concurrent``, ``peak``: the most requests in flight, and the most working proxied connections, at one time.
    """

    is_over: bool = False
    sent: int = 0
    failed: int = 0
    concurrent: int = 0
    peak: int = 0


class Writes(NamedTuple):
    """How many writes have been ``sent``, whatever their outcome.

    - ``is_final``: no more will be sent during this step.
    - ``is_exhausted``: a write was withheld, because it would have exceeded ``Step.max_writes``.
    """

    sent: int = 0
    is_final: bool = False
    is_exhausted: bool = False


class Database(NamedTuple):
    """The proxy's observations of a database. The counts are about the connections that a demotion made read-only.

    - ``protocol``, ``obstacle``: the database's protocol, and why it cannot be demoted; empty if unknown.
    - ``demoted``, ``open``: how many such connections there have been, and how many are left.
    - ``rejecting``: how many of the open ones have rejected a write.
    - ``attempted``, ``rejected``: how many possible writes they have carried, and how many the server has rejected.
    - ``asks_role``: the application has used one to query the server's role, and the response was "primary".
    """

    protocol: str = ""
    obstacle: str = ""
    demoted: int = 0
    open: int = 0
    rejecting: int = 0
    attempted: int = 0
    rejected: int = 0
    asks_role: bool = False


class Tick(NamedTuple):
    """One periodic report, with the requests that have finished since the previous one, and those in flight.

    - ``step``, ``step_began``: the number of the current step, and when it took effect.
    - ``calls``, ``opened``, ``open``: the totals of the application's writes and connections to the dependency, and
      how many of those connections are still open and working.
    - ``unreachable``: how many times the sidecar failed to connect to the real dependency.
    - ``network``: as the kernel reports it, without the sidecar's own connections.
    - ``speaks_http``: 1 or 0 once the protocol has been detected, otherwise -1.
    - ``unsupported``: the modes that the proxy cannot imitate on this kernel.
    - ``missing_headers``: the names of the headers for which no Secret has a usable value.
    - ``is_busy``: True if a connection to a dependency awaits a reply, or carried data within ``BUSY_WINDOW``.
    - ``protocol``: what the dependency has spoken on every connection so far; empty if that is unknown or mixed.
    """

    number: int = 0
    time: float = 0.0
    step: int = -1
    step_began: float = 0.0
    requests: Sequence[Request] = ()
    waiting: Sequence[Request] = ()
    calls: int = 0
    opened: int = 0
    open: int = 0
    unreachable: int = 0
    network: Network = Network()
    speaks_http: int = -1
    unsupported: Sequence[str] = ()
    missing_headers: Sequence[str] = ()
    burst: Burst = Burst()
    is_busy: bool = False
    writes: Writes = Writes()
    protocol: str = ""
    database: Database = Database()


def encode(message: Spec | Step) -> str:
    """Return a ``Spec`` or a ``Step`` as JSON."""
    return json.dumps(message._asdict())


def decode_spec(text: str) -> Spec:
    """Parse the result of ``encode``."""
    spec = Spec(**json.loads(text))
    return spec._replace(forwards=[Forward(*each) for each in spec.forwards])
