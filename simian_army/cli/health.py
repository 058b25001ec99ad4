"""``simian health``: check the local agent's health, for use in Kubernetes exec probes.

With ``--beat``, the command instead checks the watchdog, the process that reverts faults if the agent dies.
"""

import json
from contextlib import closing
from http import HTTPStatus
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import UsageError
from simian_army.core.util.printed_commands import simian
from simian_army.monitoring.health import HeartbeatFile
from simian_army.terminal import output
from simian_army.terminal.options import DEFAULT_CONFIG, AsJson, ConfigFile

if TYPE_CHECKING:
    from simian_army.config.observe import Observe

TIMEOUT = 5.0  # seconds
LIMIT = 1 << 20  # bytes


def health(
    *,
    config: ConfigFile = DEFAULT_CONFIG,
    ready: Annotated[bool, typer.Option("--ready", help="Check readiness as well as liveness.")] = False,
    beat: Annotated[
        Path | None, typer.Option("--beat", metavar="FILE", help="Check the watchdog by reading its heartbeat file.")
    ] = None,
    as_json: AsJson = False,
) -> int:
    """Check the health of the local agent or, with --beat, of its watchdog. Exit code 1 means unhealthy."""
    answer = _check_file(beat) if beat else _check_agent(config, "/readyz" if ready else "/healthz")
    if as_json:
        output.dump(answer)
    else:
        for check in answer["checks"]:
            output.say(f"  {'ok' if check['ok'] else 'FAILED':<6}  {check['name']}: {check['value']}")
    return 0 if answer["ok"] else 1


def _check_file(file: Path) -> dict[str, Any]:
    trouble = HeartbeatFile(file, SystemClock()).trouble()
    return _single_check("beat", trouble or "alive", ok=not trouble)


def _check_agent(config: Path, path: str) -> dict[str, Any]:
    from simian_army.app.context import read_config_for_reading
    from simian_army.core.util.http_client import HttpError

    settings = read_config_for_reading(config).settings.observe
    if settings.at is None:
        raise UsageError(
            "`observe.listen` is not set, so the agent has no health endpoint; set it, "
            "or use --beat to check the watchdog's heartbeat file instead"
        )
    try:
        return _get(settings, path)
    except (HttpError, ValueError, LookupError, TypeError) as error:  # another program may be using the port
        why = str(error) if isinstance(error, HttpError) else repr(error)
        if isinstance(error, HttpError) and error.code == "refused":
            why = f"no agent is running on this host; start one with `{simian('run')}`"
        return _single_check("agent", f"no response from {settings.listen}: {why}", ok=False)


def _get(settings: Observe, path: str) -> dict[str, Any]:
    from simian_army.core.util.http_client import HttpClient

    host, port = settings.at or ("", 0)
    if ip_address(host).is_unspecified:
        host = "127.0.0.1"  # [::] accepts IPv4 too, and not every host has ::1
    token = settings.token.get_secret_value()
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    with closing(HttpClient(f"http://[{host}]:{port}" if ":" in host else f"http://{host}:{port}")) as client:
        response = client.request("GET", path, None, headers, timeout=TIMEOUT, limit=LIMIT)
    if response.status not in (HTTPStatus.OK, HTTPStatus.SERVICE_UNAVAILABLE):
        raise ValueError(f"{response.status} {HTTPStatus(response.status).phrase}")
    answer: dict[str, Any] = json.loads(response.body)
    return {"ok": bool(answer["ok"]) and response.status == HTTPStatus.OK, "checks": list(answer["checks"])}


def _single_check(name: str, value: str, *, ok: bool) -> dict[str, Any]:
    return {"ok": ok, "checks": [{"name": name, "ok": ok, "value": value}]}
