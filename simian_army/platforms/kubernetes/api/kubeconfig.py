"""Read a context from kubeconfig files, merging them the way kubectl does."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

import msgspec

from simian_army.core.util.conversion import convert, decode_yaml
from simian_army.core.util.values import Value, replace
from simian_army.platforms.kubernetes.api.request import Header

type Entry = dict[str, Any]

_HEADER_NAME = "!#$&'*+^`|"
"""Characters that are not URL-safe but are valid in an HTTP header name, and so need no percent-encoding there."""


class ClusterEntry(Value, rename="kebab"):
    """An API server's address and connection settings. Paths are relative to ``folder``."""

    folder: str
    server: str
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    proxy_url: str = ""
    extensions: tuple[Entry, ...] = ()


class Variable(Value):
    """An environment variable."""

    name: str
    value: str


class ExecPlugin(Value, rename="camel"):
    """A program that returns credentials."""

    command: str
    api_version: str
    args: tuple[str, ...] | None = None  # kubectl writes `args: null`
    env: tuple[Variable, ...] | None = None
    install_hint: str = ""
    provide_cluster_info: bool = False
    interactive_mode: str = "IfAvailable"


class User(Value, rename="kebab"):
    """A kubeconfig user: the identity used for requests. Paths are relative to ``folder``."""

    folder: str
    token: str = ""
    token_file: str = msgspec.field(default="", name="tokenFile")
    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    exec: ExecPlugin | None = None
    auth_provider: Entry | None = None
    username: str = ""
    password: str = ""
    impersonated: str = msgspec.field(default="", name="as")
    as_uid: str = ""
    as_groups: tuple[str, ...] = ()
    as_user_extra: dict[str, tuple[str, ...]] = {}  # noqa: RUF012 - it is copied for each user

    def __repr__(self) -> str:
        """Return a representation that omits the credentials."""
        return "User()"


class ContextEntry(Value):
    """A context as written in a kubeconfig file: the names of a cluster and a user."""

    cluster: str | None = None
    user: str | None = None


class Context(Value):
    """A kubeconfig context: a cluster and a user."""

    name: str
    cluster: ClusterEntry
    user: User
    undefined_user: str | None = None


class Kubeconfig(Value):
    """The merged entries of all kubeconfig files, by name. ``current`` is the name of kubectl's current context."""

    contexts: dict[str, ContextEntry]
    clusters: dict[str, Entry]
    users: dict[str, Entry]
    current: str = ""

    def read_context(self, name: str) -> Context:
        """Resolve a context to its cluster and user. As in kubectl, it is anonymous without a defined user.

        Raises:
            ValueError: the cluster is missing, or the cluster or user is invalid.
        """
        cluster = self.contexts[name].cluster
        user = self.contexts[name].user
        if not cluster or cluster not in self.clusters:
            raise ValueError(f"cluster {cluster!r} is not defined in the kubeconfig")
        server = _convert(self.clusters[cluster], ClusterEntry)
        if not user or user not in self.users:
            return Context(name, server, User(folder=""), undefined_user=user or "")
        return Context(name, server, _convert(self.users[user], User))


class _NamedEntry(Value):
    name: str
    context: ContextEntry | None = None
    cluster: Entry | None = None
    user: Entry | None = None


class _File(Value):
    contexts: tuple[_NamedEntry, ...] | None = None
    clusters: tuple[_NamedEntry, ...] | None = None
    users: tuple[_NamedEntry, ...] | None = None
    current: Any = msgspec.field(default=None, name="current-context")


def read_kubeconfig(paths: Sequence[Path]) -> Kubeconfig:
    """Read and merge kubeconfig files. If several entries have the same name, the first one wins.

    Raises:
        OSError, ValueError: a file cannot be read, or is not a valid kubeconfig.
    """
    merged = Kubeconfig({}, {}, {})
    for path in paths:
        try:
            file = decode_yaml(path.read_bytes(), _File)
        except msgspec.MsgspecError as error:
            problem = str(error).partition(":\n")[0]  # the line that may follow could show a credential
            problem = " ".join(problem.replace('in "<byte string>",', "in").split())
            raise ValueError(f"{path} cannot be read: {problem}") from None
        merged = replace(merged, current=merged.current or str(file.current or ""))
        folder = {"folder": str(path.absolute().parent)}
        for entry in file.contexts or ():
            merged.contexts.setdefault(entry.name, entry.context or ContextEntry())
        for entry in file.clusters or ():
            merged.clusters.setdefault(entry.name, {**(entry.cluster or {}), **folder})
        for entry in file.users or ():
            merged.users.setdefault(entry.name, {**(entry.user or {}), **folder})
    return merged


def _convert[T](entry: Entry, kind: type[T]) -> T:
    try:
        return convert({key: value for key, value in entry.items() if value is not None}, kind)
    except msgspec.ValidationError as error:
        raise ValueError(f"invalid {kind.__name__.lower()} entry: {error}") from None


def impersonation_headers(user: User) -> tuple[Header, ...]:
    """Return the HTTP headers for impersonating the user named in the kubeconfig's ``as`` field.

    Raises:
        ValueError: a group, UID or extra field is set, but there is no user to impersonate.
    """
    if not user.impersonated:
        more = {"as-uid": user.as_uid, "as-groups": user.as_groups, "as-user-extra": user.as_user_extra}
        if given := [key for key, value in more.items() if value]:
            raise ValueError(f"the user entry sets `{given[0]}`, which requires `as` (the user to impersonate)")
        return ()
    return tuple((name, _as_sent(value)) for name, value in _impersonated(user))


def _impersonated(user: User) -> Iterator[Header]:
    yield "Impersonate-User", user.impersonated
    if user.as_uid:
        yield "Impersonate-Uid", user.as_uid
    for group in user.as_groups:
        yield "Impersonate-Group", group
    for key, values in user.as_user_extra.items():
        for value in values:
            yield f"Impersonate-Extra-{quote(key, safe=_HEADER_NAME)}", value


def _as_sent(value: str) -> str:
    """Re-encode text so that Python's HTTP client, which uses Latin-1, sends it as UTF-8."""
    return value.encode().decode("latin-1")
