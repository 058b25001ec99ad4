"""Authenticate to an API server from a kubeconfig, in the same way as kubectl.

The official Python client's kubeconfig loader is used only for passwords and ``auth-provider``. That loader ignores
impersonation and runs exec plugins without a timeout.

tests/platforms/kubernetes/test_credentials.py checks that this module and the official loader agree on every feature
that both support.
"""

import os
from base64 import b64decode
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from ipaddress import ip_address, ip_network
from pathlib import Path
from shlex import quote
from urllib.parse import urlsplit
from urllib.request import getproxies

from simian_army.core.util.clock import Clock, SystemClock
from simian_army.core.util.errors import ConfigError, Mistake, PlatformError
from simian_army.core.util.threads import Late, TimeLimited
from simian_army.core.util.tls import patch_context_factory
from simian_army.platforms.kubernetes.api import exec_plugin
from simian_army.platforms.kubernetes.api.connections import Access, Pem, Session, Tls, open_session
from simian_army.platforms.kubernetes.api.kubeconfig import Context, Kubeconfig, impersonation_headers, read_kubeconfig
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, ClusterSettings

_SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def login(settings: ClusterSettings) -> Session:
    """Load the configured credentials and open a session, without connecting yet.

    Raises:
        ConfigError: the context or URL is missing or unusable.
        PlatformError: the kubeconfig's exec plugin returned no credentials.
    """
    if bool(settings.url) == bool(settings.context):
        raise _mistake("a kubeconfig context is required", "use `in-cluster` when running in a pod")
    if settings.url:
        return open_session(Access(settings.url.rstrip("/")))
    if settings.context == IN_CLUSTER:
        try:
            return open_session(service_account_access(_SERVICE_ACCOUNT, os.environ))
        except (OSError, ValueError) as error:
            raise _mistake(
                f"the `in-cluster` context cannot be used: {error}",
                "when running outside a pod, use a kubeconfig context",
            ) from error
    path, files = _kubeconfig_files()
    if not files:
        raise _mistake(f"no kubeconfig found at {path}", "log in to your cluster, or set KUBECONFIG")
    known = "available contexts: none"
    try:
        kubeconfig = read_kubeconfig(files)
        known = f"available contexts: {', '.join(sorted(kubeconfig.contexts)) or 'none'}"
        if settings.context not in kubeconfig.contexts:
            raise _mistake(f"context {settings.context!r} not found in {path}", known)
        return open_session(_read_access(kubeconfig, path, settings))
    except (OSError, ValueError) as error:
        raise _mistake(f"context {settings.context!r} in {path} cannot be used: {error}", known) from error


def current_context() -> str:
    """Return the name of kubectl's current context, to suggest it to the user; empty if it cannot be read."""
    with suppress(OSError, ValueError):
        return read_kubeconfig(_kubeconfig_files()[1]).current
    return ""


def context_names() -> list[str]:
    """Return the sorted names of the kubeconfig's contexts; empty if it cannot be read."""
    with suppress(OSError, ValueError):
        return sorted(read_kubeconfig(_kubeconfig_files()[1]).contexts)
    return []


def _kubeconfig_files() -> tuple[str, list[Path]]:
    """Return the search path for kubeconfig files, and the files in it that exist."""
    path = os.environ.get("KUBECONFIG") or "~/.kube/config"
    return path, [file for name in path.split(os.pathsep) if name and (file := Path(name).expanduser()).exists()]


def _read_access(kubeconfig: Kubeconfig, path: str, settings: ClusterSettings) -> Access:
    context = kubeconfig.read_context(settings.context)
    if context.user.auth_provider or context.user.username:  # rare, so left to the official client
        return official_access(path, context, settings.timeout)
    return context_access(context, SystemClock(), settings.timeout)


def _mistake(problem: str, hint: str) -> ConfigError:
    return ConfigError([Mistake("simian.yaml", 0, "platforms.kubernetes.context", problem, hint)])


def context_access(context: Context, clock: Clock, timeout: float) -> Access:
    """Return the API server address and credentials for a kubeconfig context.

    If the context uses an exec plugin, its first run may take up to ``3 * timeout`` seconds, or minutes in a terminal.
    A renewal gets only ``timeout``, because requests wait for it although the old token is still valid.

    Raises:
        OSError, ValueError: a kubeconfig entry cannot be used.
        PlatformError: the exec plugin returned no credentials.
    """
    cluster = context.cluster
    user = context.user
    headers = impersonation_headers(user)
    authorization = _fixed("")
    certificate = _pem(user.folder, user.client_certificate, user.client_certificate_data)
    key = _pem(user.folder, user.client_key, user.client_key_data)
    if user.token:
        authorization = _fixed(f"Bearer {user.token.strip()}")
    elif user.token_file:
        authorization = _token_file(Path(user.folder, user.token_file))
    elif user.exec:
        run = partial(exec_plugin.run_plugin, user.exec, context)
        is_attended = exec_plugin.has_terminal() and not os.environ.get("CI")
        credentials = run(max(timeout * 3, exec_plugin.PERSON_SECONDS if is_attended else 0))
        if credentials.token:
            authorization = exec_plugin.PluginToken(partial(run, timeout), clock, credentials).authorization
        if credentials.client_certificate_data and credentials.client_key_data:
            certificate = credentials.client_certificate_data.encode()
            key = credentials.client_key_data.encode()
    tls = Tls(
        verify=not cluster.insecure_skip_tls_verify,
        server_name=cluster.tls_server_name,
        authority=_pem(cluster.folder, cluster.certificate_authority, cluster.certificate_authority_data),
        certificate=certificate,
        key=key,
    )
    server = cluster.server.rstrip("/")
    return Access(server, authorization, headers, tls, find_proxy(server, cluster.proxy_url), context.undefined_user)


def service_account_access(folder: Path, environment: Mapping[str, str]) -> Access:
    """Return the in-cluster API server address and this pod's service account credentials.

    Raises:
        OSError, ValueError: the process is not running in a pod, or the pod has no service account.
    """
    host = environment.get("KUBERNETES_SERVICE_HOST")
    port = environment.get("KUBERNETES_SERVICE_PORT")
    if not host or not port:
        raise ValueError("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
    server = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    authority = Tls(authority=str(folder / "ca.crt"))
    return Access(server, _token_file(folder / "token"), tls=authority, proxy=find_proxy(server))


def _pem(folder: str, file: str, data: str) -> Pem:
    if not data:
        return str(Path(folder, file)) if file else ""
    try:
        return b64decode("".join(data.split()), validate=True)
    except ValueError as error:
        raise ValueError(f"the certificate or key data is not valid base64: {error}") from None


def _fixed(header: str) -> Callable[[], str]:
    return lambda: header


def _token_file(path: Path) -> Callable[[], str]:
    """Return a function that reads the token file on each call, because the token is rotated before it expires."""

    def read() -> str:
        try:
            token = path.read_text().strip()
        except OSError as error:
            raise PlatformError(f"kubernetes: cannot read the token file: {error}") from error
        if not token:
            raise PlatformError(f"kubernetes: the token file {path} is empty")
        return f"Bearer {token}"

    path.read_text()  # fail early, so that a missing file is reported as a configuration error
    return read


def find_proxy(server: str, configured: str = "") -> str:
    """Return the proxy URL from the configuration, or else from the environment; empty if there is none.

    As in kubectl, a proxy from the environment is used only for remote servers that are not listed in ``NO_PROXY``.
    """
    if configured:
        return configured
    proxies = getproxies()
    direct = ["localhost", "127.0.0.0/8", "::1", *proxies.get("no", "").split(",")]
    if any(_matches(server, rule.strip().lower()) for rule in direct):
        return ""
    return proxies.get(urlsplit(server).scheme) or proxies.get("all") or ""


def _matches(server: str, rule: str) -> bool:
    """Return whether a ``NO_PROXY`` entry matches the server, its domain or its network."""
    parts = urlsplit(server.lower())
    host = parts.hostname or ""
    with suppress(ValueError):  # one of them is a host name, not an address
        return ip_address(host) in ip_network(rule, strict=False)
    name = rule.removeprefix("*").lstrip(".")
    return rule == "*" or (bool(name) and any(f".{known}".endswith(f".{name}") for known in (host, parts.netloc)))


def official_access(path: str, context: Context, timeout: float) -> Access:
    """Load a context's credentials with the official Kubernetes client.

    ``path`` may list several kubeconfig files.

    Raises:
        ValueError: the context cannot be used.
        PlatformError: there are no credentials, or loading takes more than three times the request ``timeout``.
    """
    import kubernetes
    import urllib3.connection

    patch_context_factory(urllib3.connection, "create_urllib3_context")  # for an OIDC provider's CA
    configuration = kubernetes.client.Configuration()

    def load() -> None:
        try:
            kubernetes.config.load_kube_config(path, context=context.name, client_configuration=configuration)  # type: ignore[no-untyped-call]
        except Exception as error:  # the client propagates any exception that its parsers raise
            raise ValueError(" ".join(str(error).split())) from error

    def read_authorization() -> str:
        token = configuration.auth_settings().get("BearerToken")
        return str(token["value"]).strip() if token and token.get("value") else ""

    limit_time(TimeLimited(timeout * 3), "log in", load)
    provider = context.user.auth_provider
    if provider and not configuration.api_key.get("BearerToken"):  # the client only logs its error
        problem = f"{provider.get('name')} (auth-provider) returned no credentials"
        hint = f"log in again, or run `kubectl --context {quote(context.name)} version` to see the provider's error"
        raise PlatformError(f"kubernetes: context {context.name!r}: {problem}; {hint}")
    thread = TimeLimited(timeout)  # a single thread, so that refreshes never overlap
    return Access(
        host=str(configuration.host),
        authorization=lambda: limit_time(thread, "refresh the credentials", read_authorization),
        headers=impersonation_headers(context.user),
        tls=Tls(
            verify=configuration.verify_ssl,
            server_name=configuration.tls_server_name or "",
            authority=configuration.ssl_ca_cert or "",
            certificate=configuration.cert_file or "",
            key=configuration.key_file or "",
        ),
        proxy=find_proxy(str(configuration.host), context.cluster.proxy_url),
    )


def limit_time[T](thread: TimeLimited, what: str, work: Callable[[], T]) -> T:
    """Run ``work`` in ``thread``, and stop waiting for it when the thread's time limit is reached.

    Use this for requests and subprocesses that have no timeout of their own. ``what`` describes the work in the error
    message.

    Raises:
        PlatformError: the call timed out.
    """
    try:
        return thread.do(work)
    except Late:
        hint = "check the auth-provider settings in your kubeconfig"
        raise PlatformError(f"kubernetes: could not {what} within {thread.limit:g} s: {hint}") from None
