"""The routes that rollout tools poll to learn whether the new release is worse than the old one.

The two supported tools read the verdict differently. Argo Rollouts reads the body. The body must be JSON, because Argo
treats a non-JSON 200 response as a success. Flagger checks only the status code, so its webhooks return 200 or 409.
"""

import asyncio
import re
from collections.abc import Mapping
from concurrent.futures import Future
from datetime import UTC, datetime
from functools import partial
from http import HTTPStatus
from typing import Any

import msgspec
from msgspec import Struct, field
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from simian_army.agent.web.analyses import Analyses, Analysis
from simian_army.agent.web.server import has_secret, json_response, read_body, require_token
from simian_army.core.util.conversion import create_decoder
from simian_army.core.util.durations import parse_duration
from simian_army.core.util.errors import LedgerError, UsageError
from simian_army.core.util.log import warn
from simian_army.core.util.text import quoted, suggest_or_list
from simian_army.core.util.threads import in_background
from simian_army.core.util.values import replace
from simian_army.judge.metrics.releases import Releases
from simian_army.judge.model import Verdict
from simian_army.judge.named_comparison import ComparisonRequest, NamedComparison, nothing_compared
from simian_army.judge.two_releases import Compared
from simian_army.judge.words import WORST_FIRST

AT_ONCE = 4
"""The maximum number of concurrent requests per comparison. Identical requests share one result.

Each distinct request takes a thread and queries the metrics server, so a burst could overload that server or the agent.
"""

LISTED = 20
"""The maximum number of metrics in a response. The metrics with the worst results are listed first."""

HOOKS: Mapping[str, Verdict] = {"confirm-traffic-increase": "pass", "confirm-promotion": "pass", "rollback": "fail"}
"""Maps each Flagger webhook type to the verdict that makes our endpoint respond with HTTP 200."""

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:/+-]{0,252}")
_NAMESPACE = re.compile(r"[a-z0-9][a-z0-9-]{0,62}")


class _FlaggerCall(Struct):
    """Flagger's webhook payload. ``checksum`` changes with each revision of the Canary's workload."""

    name: str
    namespace: str = ""
    checksum: str = ""
    metadata: dict[str, str] = {}


_read_flagger_call = create_decoder(_FlaggerCall).decode


class AskedComparison(Struct):
    """Handles the HTTP requests for a single canary comparison. Use this class only from the server's thread.

    ``secret`` is an optional credential that gives a caller access to this comparison alone.
    """

    comparison: NamedComparison
    secret: str = ""
    analyses: Analyses = field(default_factory=Analyses)
    _reading: dict[ComparisonRequest, Future[Compared]] = field(default_factory=dict)

    __repr__ = object.__repr__  # the default would show the secret

    def now(self) -> float:
        """Return the current Unix time."""
        return self.comparison.settings.clock.now().timestamp()

    def request(self, releases: Releases, namespace: str) -> ComparisonRequest:
        """Build a request to compare two releases. ``namespace`` is ignored unless the metric queries refer to it.

        Raises:
            HTTPException: the queries need a namespace, and it is missing or invalid.
        """
        if not self.comparison.uses_namespace:
            return ComparisonRequest(releases)
        if not _NAMESPACE.fullmatch(namespace):
            problem = f"{quoted(namespace)} is not a valid namespace" if namespace else "namespace is missing"
            raise HTTPException(HTTPStatus.BAD_REQUEST, f"{problem}; this comparison's queries require a namespace")
        return ComparisonRequest(releases, namespace)

    async def compare(self, request: ComparisonRequest, within: str, analysis: Analysis | None) -> Compared:
        """Compare the new release with the old one.

        ``within`` is the caller's timeout. It applies only if it is shorter than the configured timeout.

        Raises:
            HTTPException: the timeout is invalid, or too many requests are in progress.
        """
        if analysis is None:
            return await self._compare(request, within)
        request = replace(request, attempt_began=analysis.attempt_began, step_began=analysis.step_began)
        compared = await self._compare(request, within)
        if compared.judgement.verdict == "inconclusive" and analysis.should_warn(self.now()):
            # Flagger does not show the reason
            new, old = request.releases
            reason = compared.judgement.reason
            warn("canary analysis is still inconclusive", comparison=self.comparison.name, new=new, old=old, why=reason)
        return compared

    async def _compare(self, request: ComparisonRequest, within: str) -> Compared:
        seconds = min(_seconds(within), self.comparison.timeout)
        self._reading = {each: result for each, result in self._reading.items() if not result.done()}
        if request not in self._reading:
            if len(self._reading) >= AT_ONCE:
                busy = f"too many concurrent comparisons (limit: {AT_ONCE}): retry later"
                raise HTTPException(HTTPStatus.TOO_MANY_REQUESTS, busy, {"Retry-After": "10"})
            self._reading[request] = in_background(partial(self.comparison.compare, request))
        try:  # shield: one caller's timeout must not cancel a result that other requests share
            return await asyncio.wait_for(asyncio.shield(asyncio.wrap_future(self._reading[request])), seconds)
        except TimeoutError:
            reason = f"{self.comparison.settings.source}: no response within {seconds:g} s"
            return nothing_compared(request.releases, reason)


class ComparisonRoutes(Struct):
    """The HTTP routes for canary comparisons.

    A client that authenticates with ``token`` can query any comparison and reset its baseline.
    """

    comparisons: Mapping[str, AskedComparison]
    token: str

    __repr__ = object.__repr__  # the default would show the token

    def routes(self) -> list[Route]:
        """Return the Starlette routes for comparisons, baseline resets and Flagger's webhooks."""
        return [
            Route("/v1/comparisons/{name}", self._answer),
            Route("/v1/comparisons/{name}/baseline", self._accept_losses, methods=["PUT"]),
            Route("/v1/flagger/{name}/{secret}/{hook}", self._answer_flagger, methods=["POST"]),
        ]

    def _asked_for(self, request: Request, *more: str) -> tuple[AskedComparison, ComparisonRequest]:
        name = request.path_params["name"]
        if name not in self.comparisons:
            hint = (
                suggest_or_list(name, list(self.comparisons))
                if self.comparisons
                else "simian.yaml has no `comparisons`"
            )
            raise HTTPException(HTTPStatus.NOT_FOUND, f"comparison {quoted(name)} not found; {hint}")
        given = request.query_params
        keys = ("new", "old", "namespace", *more)
        if unknown := set(given) - set(keys):
            problem = f"unknown parameter {quoted(min(unknown))}: use {', '.join(keys)}"
            raise HTTPException(HTTPStatus.BAD_REQUEST, problem)
        asked = self.comparisons[name]
        releases = _releases(given.get("new", ""), given.get("old", ""))
        return asked, asked.request(releases, given.get("namespace", ""))

    async def _answer(self, request: Request) -> Response:
        name = request.path_params["name"]
        given = request.query_params
        require_token(request, self.token, self.comparisons[name].secret if name in self.comparisons else "")
        asked, wanted = self._asked_for(request, "step", "timeout")
        rollout = given.get("namespace", ""), wanted.releases
        analysis = asked.analyses.poll(rollout, asked.now(), step=given["step"]) if "step" in given else None
        compared = await asked.compare(wanted, given.get("timeout", ""), analysis)
        if analysis and compared.judgement.verdict != "inconclusive":
            analysis.ended_with = compared.judgement.verdict
        return json_response(_as_json(name, compared))

    async def _accept_losses(self, request: Request) -> Response:
        require_token(request, self.token)
        asked, wanted = self._asked_for(request)
        if not (kept := asked.comparison.kept):
            raise HTTPException(HTTPStatus.NOT_FOUND, "`simian serve` has no ledger, so there is no baseline to reset")
        try:
            accepting = in_background(partial(kept.accept, wanted.releases, wanted.namespace))
            return json_response({"baseline": await asyncio.wrap_future(accepting)})
        except UsageError as error:
            raise HTTPException(HTTPStatus.NOT_FOUND, str(error)) from error
        except LedgerError as error:
            raise HTTPException(HTTPStatus.SERVICE_UNAVAILABLE, str(error)) from error

    async def _answer_flagger(self, request: Request) -> Response:
        name = request.path_params["name"]
        hook = request.path_params["hook"]
        if name not in self.comparisons or not has_secret(request.path_params["secret"], self.comparisons[name].secret):
            raise HTTPException(HTTPStatus.UNAUTHORIZED, "unknown comparison or invalid secret")
        if hook not in HOOKS:
            raise HTTPException(HTTPStatus.NOT_FOUND, f"unknown hook {quoted(hook)}: use one of {', '.join(HOOKS)}")
        try:
            call = _read_flagger_call(await read_body(request))
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise HTTPException(HTTPStatus.BAD_REQUEST, f"invalid Flagger webhook payload: {error}") from error
        more = call.metadata
        asked = self.comparisons[name]
        releases = _releases(more.get("new", call.name), more.get("old", f"{call.name}-primary"))
        wanted = asked.request(releases, call.namespace)
        # At the last step, Flagger calls confirm-promotion right after confirm-traffic-increase, for the same samples.
        step = "" if hook == "confirm-traffic-increase" else None
        analysis = asked.analyses.poll((call.namespace, call.name), asked.now(), revision=call.checksum, step=step)
        compared = await asked.compare(wanted, more.get("timeout", ""), analysis)
        is_yes = compared.judgement.verdict == HOOKS[hook]
        if is_yes:
            analysis.ended_with = HOOKS[hook]
        return json_response(_as_json(name, compared), HTTPStatus.OK if is_yes else HTTPStatus.CONFLICT)


def _releases(new: str, old: str) -> Releases:
    for key, name in (("new", new), ("old", old)):
        if not _NAME.fullmatch(name):
            problem = f"has the invalid value {quoted(name)}" if name else "is missing"
            raise HTTPException(
                HTTPStatus.BAD_REQUEST, f"parameter {key!r} {problem}: use only letters, digits and ._:/+-"
            )
    if new == old:
        raise HTTPException(HTTPStatus.BAD_REQUEST, f"the parameters 'new' and 'old' must differ, but both are {new}")
    return new, old


def _seconds(text: str) -> float:
    """Parse the caller's timeout, a number of seconds or a duration. An empty string means no timeout."""
    try:
        seconds = parse_duration(text).total_seconds() if text.endswith(("s", "m", "h")) else float(text or "inf")
    except ValueError:
        seconds = 0.0
    if not seconds > 0:
        raise HTTPException(HTTPStatus.BAD_REQUEST, f"timeout must be a positive number of seconds, got {quoted(text)}")
    return seconds


def _as_json(name: str, compared: Compared) -> dict[str, Any]:
    judgement = compared.judgement
    losses = compared.losses
    new, old = compared.measured.releases
    results = sorted(judgement.metrics, key=lambda result: WORST_FIRST.index(result.status))
    fields = ("name", "role", "status", "reason", "difference", "low", "high", "margin")
    return {
        "verdict": judgement.verdict,
        "reason": judgement.reason,
        "summary": f"{judgement.verdict}: {judgement.reason}",
        "score": judgement.score,
        "comparison": name,
        "new": new,
        "old": old,
        "since": datetime.fromtimestamp(judgement.start, UTC) if judgement.start else None,
        "samples": judgement.samples,
        "metrics": [{key: getattr(result, key) for key in fields} for result in results[:LISTED]],
        "omitted": len(results[LISTED:]),
        "losses": losses and msgspec.to_builtins(replace(losses, metrics=losses.metrics[:LISTED])),
    }
