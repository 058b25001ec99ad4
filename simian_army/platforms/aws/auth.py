"""Log in to AWS accounts.

Before using any credentials, check that they belong to an account that the configuration allows.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from simian_army.core.model.server_clock import ServerDate, server_date
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import ConfigError, WrongPlace
from simian_army.core.util.values import Value
from simian_army.platforms.aws import sessions
from simian_army.platforms.aws.denials import StaleCredentials
from simian_army.platforms.aws.request import Call, send
from simian_army.platforms.aws.sessions import ClientKey
from simian_army.platforms.aws.settings import ACCOUNT, AwsSettings


@dataclass(slots=True)
class ResponseDates:
    """Records the Date header of the latest response from each service and region. Thread-safe."""

    clock: Clock
    _latest: dict[tuple[str, str], ServerDate | None] = field(default_factory=dict, init=False)

    def latest(self, service: str, region: str) -> ServerDate | None:
        """Return the server time from the latest response's ``Date`` header.

        Return None if there has been no response yet, or if the header was missing.
        """
        return self._latest.get((service, region))

    def listen(self, client: Any, key: ClientKey) -> None:
        """Register hooks on a boto3 client that record the Date header of each response.

        The request's start and end times are recorded too. A retry counts as a new request.
        """
        where = (key.service, key.region)
        request = threading.local()

        def before(**_: Any) -> None:
            request.sent_at = self.clock.monotonic()

        def after(response_dict: Any = None, **_: Any) -> None:
            if response_dict is None:
                return
            header = str(response_dict["headers"].get("Date", ""))
            self._latest[where] = server_date(header, request.sent_at, self.clock.monotonic())

        client.meta.events.register("before-send", before)
        client.meta.events.register("response-received", after)


CACHED_FOR = 60.0
"""How long a verified identity is cached, in seconds."""


class CallerIdentity(Value):
    """The result of ``sts:GetCallerIdentity``. ``partition`` is ``aws``, ``aws-cn`` or ``aws-us-gov``."""

    account: str
    arn: str
    partition: str
    endpoint: str


@dataclass(slots=True)
class Login:
    """An authenticated session for one AWS account.

    If ``expected`` is set, the credentials must belong to that account. Otherwise, they must belong to one of the
    configured accounts. If no accounts are configured, any account is accepted. If the session uses an assumed role,
    ``root`` is the login from which the role is assumed. ``load_session`` reloads the credentials.

    Clients are created on first use, one for reads and one for writes in each service and region. Clients are
    thread-safe; the session is not, so ``_lock`` protects it.
    """

    settings: AwsSettings
    session: Any
    clock: Clock
    expected: str = ""
    root: Login | None = None
    dates: ResponseDates = field(init=False, repr=False)
    load_session: Callable[[], Any] | None = None
    _lock: threading.RLock = field(default_factory=threading.RLock, init=False, repr=False)
    _clients: dict[ClientKey, Any] = field(default_factory=dict, init=False, repr=False)
    _caller: CallerIdentity | None = field(default=None, init=False)
    _verified_until: float = field(default=0.0, init=False)

    def __post_init__(self) -> None:
        self.dates = ResponseDates(self.clock)

    @property
    def account(self) -> str:
        """The ID of this login's AWS account."""
        return self.expected or self.caller().account

    def caller(self, *, fresh: bool = False) -> CallerIdentity:
        """Return the AWS identity that the credentials belong to, after checking that its account is allowed.

        The result is cached. With ``fresh=True``, it is fetched again if it is more than a minute old.

        Raises:
            Forbidden, PlatformError: the identity cannot be read, or the account is not allowed by the configuration.
        """
        with self._lock:
            if self._caller is None or (fresh and self.clock.monotonic() >= self._verified_until):
                self._caller = None  # until it is verified again, no other request is sent
                with self.renewing():
                    self._caller = self._read_identity()
                self._verified_until = self.clock.monotonic() + CACHED_FOR
            return self._caller

    def client(self, key: ClientKey) -> Any:
        """Return the boto3 client for ``key``, after verifying the caller's identity.

        Raises:
            Forbidden, PlatformError: the identity cannot be verified.
        """
        self.caller()
        return self.unverified_client(key)

    def unverified_client(self, key: ClientKey) -> Any:
        """Return a boto3 client without verifying the identity. Use it only for the STS calls that log in."""
        with self._lock:
            if key not in self._clients:
                self._clients[key] = sessions.client(self.settings, self.session, key)
                self.dates.listen(self._clients[key], key)
            return self._clients[key]

    @contextmanager
    def renewing(self) -> Iterator[None]:
        """Wrap an AWS call. If AWS rejects the credentials, they are reloaded and verified before the next call."""
        try:
            yield
        except StaleCredentials:
            self.renew()
            raise

    def renew(self) -> None:
        """Reload the credentials. The next request first verifies that they belong to an allowed account."""
        if self.root:
            self.root.renew()
        with self._lock:
            self._caller = None
            if self.load_session:
                with suppress(ConfigError):  # the file may be half written
                    self.session = self.load_session()
                    self._clients.clear()

    def close(self) -> None:
        """Close the idle connections."""
        with self._lock:
            for client in self._clients.values():
                client.close()
            self._clients.clear()
        if self.root:
            self.root.close()

    def _read_identity(self) -> CallerIdentity:
        client = self.unverified_client(ClientKey("sts", self.settings.regions[0]))
        endpoint = str(client.meta.endpoint_url)
        call = Call("sts", "GetCallerIdentity", where=self.expected, host=endpoint)
        answer = send(client, call)
        account = str(answer.get("Account", ""))
        arn = str(answer.get("Arn", ""))
        allowed = (self.expected,) if self.expected else self.settings.accounts
        if not account or (allowed and account not in allowed):
            problem = (
                f"these credentials belong to account {account}, not to {' or '.join(allowed)}"
                if account
                else "AWS did not report which account these credentials belong to"
            )
            fix = "use a different profile or role, or correct platforms.aws.accounts"
            raise WrongPlace(f"{call}: {problem}, so no further requests were sent; {fix}")
        return CallerIdentity(account, arn, arn.split(":")[1] if arn.startswith("arn:") else "aws", endpoint)


def logins(settings: AwsSettings, clock: Clock) -> tuple[Login, ...]:
    """Return a login for each account in ``settings``, without connecting.

    Raises:
        ConfigError: the AWS settings are invalid.
    """
    settings.check()

    def load_session() -> Any:
        return sessions.session(settings, sessions.loader(settings))

    root = Login(settings, load_session(), clock, load_session=load_session)
    if not settings.role:
        return (root,)

    def sts_client() -> Any:
        return root.unverified_client(ClientKey("sts", settings.regions[0]))

    accounts = settings.accounts if ACCOUNT in settings.role else ("",)
    loads = [(account, sessions.role(settings, sts_client, account)) for account in accounts]
    return tuple(Login(settings, sessions.session(settings, load), clock, account, root) for account, load in loads)
