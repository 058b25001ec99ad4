"""Read policy violations from the policy reports of other tools, such as Kyverno and Trivy."""

import threading
from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple

import msgspec
from msgspec import Struct, field

from simian_army.core.plugins.ports.kubernetes import PolicyViolation
from simian_army.core.util.conversion import convert
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.platforms.kubernetes.api.listing import ObjectLists
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.records.policy_reports import MANAGED_BY, SOURCE, served_kinds
from simian_army.platforms.kubernetes.workloads.finder import Finder

KEPT = 30.0
"""How long responses are cached, in seconds.

The cache lets a run's targets share one read of the reports, but a new violation goes unnoticed until it expires.
"""

PAGE = 100  # reports per page; a scanner's report may have hundreds of results


class _Reference(Struct, gc=False):
    kind: str = ""
    namespace: str = ""
    name: str = ""


class _Result(Struct, gc=False):
    policy: str
    source: str = ""
    result: str = ""
    message: str = ""
    resources: list[_Reference] | None = None


class _Report(Struct, gc=False):
    source: str = ""
    scope: _Reference | None = None
    results: list[_Result] | None = None


class _Answer(NamedTuple):
    read_at: float
    violations: Sequence[PolicyViolation]


class PolicyResults(Struct):
    """Finds policy violations in the reports that tools such as Kyverno write. Thread-safe.

    - ``policies``: the policies to look for, as case-insensitive globs that match ``POLICY`` or ``SOURCE/POLICY``.
    - ``results``: the report results that count as violations, such as ``fail``.
    """

    finder: Finder
    policies: tuple[str, ...]
    results: frozenset[str]
    _known: dict[str, _Answer] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def violations(self, namespace: str) -> Sequence[PolicyViolation]:
        """Return the policy violations in a namespace.

        The result may cover other namespaces too: reports are read cluster-wide unless the configuration lists exact
        namespace names.

        Raises:
            Forbidden, PlatformError: a report cannot be read, or the cluster serves no policy report API.
        """
        is_wide = Scopes((self.finder.namespaces,)).exact() is None
        scope = "" if is_wide else namespace
        clock = self.finder.lists.client.clock
        with self._lock:
            known = self._known.get(scope)
            if known is None or clock.monotonic() - known.read_at >= KEPT:
                known = self._known[scope] = _Answer(clock.monotonic(), self._read(scope))
            return known.violations

    def _read(self, scope: str) -> list[PolicyViolation]:
        kinds = list(served_kinds(self.finder.catalog))
        if not kinds:
            raise PlatformError("the cluster does not serve a policy report API; is Kyverno installed?")
        lists = ObjectLists(self.finder.lists.client, PAGE)
        query = (("labelSelector", f"{MANAGED_BY}!={SOURCE}"),)
        found = [lists.collect(Call("list", kind, scope, query=query), self._broken) for kind in kinds]
        if lists.unreadable:
            raise PlatformError(f"{lists.unreadable} of the policy reports had unreadable metadata")
        return [violation for reports in found for violations in reports for violation in violations]

    def _broken(self, entry: Entry) -> list[PolicyViolation]:
        namespace = entry.metadata.namespace
        name = entry.metadata.name
        try:
            report = convert(entry.whole, _Report)
        except msgspec.ValidationError as error:
            raise PlatformError(f"the policy report {namespace}/{name} cannot be read: {error}") from error
        return [
            PolicyViolation(about.namespace or namespace, about.kind, about.name, policy, result.result, result.message)
            for result in report.results or ()
            if result.result in self.results and (policy := self._named(result.policy, result.source or report.source))
            for about in result.resources or [report.scope or _Reference()]
        ]

    def _named(self, policy: str, source: str) -> str:
        """Return ``SOURCE/POLICY`` if the policy matches a configured pattern; otherwise an empty string."""
        whole = f"{source}/{policy}" if source else policy
        names = {policy.lower(), whole.lower()}
        return whole if any(fnmatchcase(name, pattern.lower()) for name in names for pattern in self.policies) else ""
