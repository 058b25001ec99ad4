"""Write monkeys' findings as PolicyReport objects, which policy dashboards such as Kyverno's can display.

Each monkey writes one report for each object that has findings. Kubernetes deletes the report together with that
object.
"""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from simian_army.core.model.entities import Finding, Json
from simian_army.core.util.errors import NOTHING_CHANGED, PlatformError, SimianError
from simian_army.core.util.log import warn
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.printed_commands import for_others
from simian_army.core.util.text import one_line
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.api.discovery import Catalog
from simian_army.platforms.kubernetes.api.kinds import POLICY_REPORTS, Kind, find_kind
from simian_army.platforms.kubernetes.api.listing import run_in_parallel
from simian_army.platforms.kubernetes.api.metadata import Entry
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.workloads.finder import Finder

SOURCE = "simian-army"
MANAGED_BY = "app.kubernetes.io/managed-by"

# The labels that identify the fleet and the monkey that wrote a report.
FLEET = "simian-army/fleet"
MONKEY = "simian-army/monkey"

RESULTS = {"error": "fail", "warning": "warn", "info": "warn"}
"""The PolicyReport ``result`` to write for a finding that needs fixing, keyed by the finding's severity."""

STATES = {"prove": "skip", "proved": "pass"}
"""Maps a finding's state to a PolicyReport result. States that indicate a failure are not listed.

``prove`` means that the workload has not been tested yet, and ``proved`` means that it passed the test.
"""

SEVERITIES = {"error": "high", "warning": "medium", "info": "info"}

MAX_RESULTS = 100
"""The maximum number of results per report, chosen so that a report never exceeds the 1.5 MiB object size limit."""

MAX_TEXT = 1000  # characters

type Place = tuple[str, str]
"""A policy report's namespace and name."""


class PolicyReports(Value):
    """Manages the policy reports that this fleet writes to a cluster. Other reports are never modified.

    ``monkeys`` lists all monkeys that write reports. A write is skipped if ``reason_to_stop`` returns a reason,
    for example because this agent is no longer the leader.
    """

    finder: Finder
    fleet: str
    monkeys: frozenset[str] = frozenset()
    reason_to_stop: Callable[[], str] = lambda: ""

    def update(self, monkey: str, findings: Sequence[Finding], *, is_complete: bool) -> None:
        """Update a monkey's reports to match its current findings. Only changed reports are written.

        Obsolete reports are deleted only if ``is_complete`` is True, meaning that the monkey checked all of its
        targets.

        Raises:
            PlatformError: the reports cannot be read, or the cluster does not respond.
        """
        kind = next(served_kinds(self.finder.catalog), None)
        if kind is None:
            return  # `simian check` reports this
        wanted = {_place(report): report for report in _reports(kind, self.fleet, monkey, findings)}
        present = self._read(kind, wanted)
        changed = [place for place in present if place in wanted and not present[place].is_current]
        over = [place for place, found in present.items() if place not in wanted and self._is_over(found, monkey)]
        self._send(
            [
                *(Call("create", kind, place[0], body=wanted[place]) for place in wanted.keys() - present.keys()),
                *(Call("patch", kind, *place, body=_content(wanted[place]), merge=True) for place in changed),
                *(Call("delete", kind, *place) for place in (over if is_complete else ())),
            ]
        )

    def remove(self) -> None:
        """Delete all of this fleet's policy reports.

        Raises:
            PlatformError: the reports cannot be read, or the cluster does not respond.
        """
        for kind in served_kinds(self.finder.catalog):
            entries = [entry.metadata for call in self._lists(kind) for entry in self.finder.lists.all(call)]
            self._send([Call("delete", kind, found.namespace, found.name) for found in entries])

    def _read(self, kind: Kind, wanted: Mapping[Place, Json]) -> dict[Place, _Present]:
        """Return our existing reports, noting whether each one matches its desired content."""

        def compare(entry: Entry) -> tuple[Place, _Present]:
            place = entry.metadata.namespace, entry.metadata.name
            is_current = place in wanted and _content(entry.whole or {}) == _content(wanted[place])
            return place, _Present((entry.metadata.labels or {}).get(MONKEY, ""), is_current)

        return dict(found for call in self._lists(kind) for found in self.finder.lists.collect(call, compare))

    def _is_over(self, found: _Present, monkey: str) -> bool:
        """Return whether ``monkey`` may delete this obsolete report.

        A monkey may delete its own reports, and those of monkeys that are no longer configured to write reports.
        """
        return found.monkey == monkey or found.monkey not in self.monkeys

    def _lists(self, kind: Kind) -> list[Call]:
        query = (("labelSelector", f"{MANAGED_BY}={SOURCE},{FLEET}={self.fleet}"),)
        namespaces = Scopes((self.finder.namespaces,)).exact()
        return [Call("list", kind, scope, query=query) for scope in (("",) if namespaces is None else namespaces)]

    def _send(self, calls: Sequence[Call]) -> None:
        """Send the API requests that create, update or delete policy reports.

        If the server rejects one request, for example because of a quota, the others are still sent.
        """
        errors = list(filter(None, run_in_parallel(self._try, calls)))
        if errors:
            warn("cannot write policy reports", number=str(len(errors)), why=str(errors[0]))

    def _try(self, call: Call) -> SimianError | None:
        if reason := self.reason_to_stop():
            return PlatformError(reason)
        try:
            self.finder.lists.client.act(call)
        except NOTHING_CHANGED as error:
            return error
        return None


class _Present(NamedTuple):
    """An existing report: the monkey that wrote it, and whether it is up to date."""

    monkey: str
    is_current: bool


def served_kinds(catalog: Catalog) -> Iterator[Kind]:
    """Yield the kinds of policy report that the cluster serves.

    Raises:
        PlatformError: the discovery API cannot be read.
    """
    return (kind for kind in POLICY_REPORTS if catalog.find(kind.api_version, kind.name))


def _place(report: Json) -> Place:
    return report["metadata"]["namespace"], report["metadata"]["name"]


def _content(report: Json) -> dict[str, Any]:
    return {key: report.get(key) for key in ("scope", "summary", "results")}


def _reports(kind: Kind, fleet: str, monkey: str, findings: Iterable[Finding]) -> Iterator[Json]:
    """Yield a report for each namespaced object that has findings."""
    by_target = defaultdict[str, list[Finding]](list)
    for finding in findings:
        if finding.target.platform == "kubernetes" and finding.target.scope:
            by_target[finding.target.id].append(finding)
    labels = {MANAGED_BY: SOURCE, FLEET: fleet, MONKEY: monkey}
    for uid, found in by_target.items():
        target = found[0].target
        target_kind = find_kind(target.kind)
        owner = {"apiVersion": target_kind.api_version, "kind": target_kind.name, "name": target.name, "uid": uid}
        digest = hashlib.sha256(f"{fleet}/{monkey}/{uid}".encode()).hexdigest()[:16]
        results = [_result(finding) for finding in found[:MAX_RESULTS]]
        counts = Counter(result["result"] for result in results)
        yield {
            "apiVersion": kind.api_version,
            "kind": kind.name,
            "metadata": {
                "name": f"{SOURCE}-{digest}",
                "namespace": target.scope,
                "labels": labels,
                "ownerReferences": [owner],
            },
            "scope": {**owner, "namespace": target.scope} if target_kind.namespaced else owner,
            "summary": {result: counts[result] for result in ("pass", "fail", "warn", "error", "skip")},
            "results": results,
        }


def _result(finding: Finding) -> dict[str, Any]:
    remedy = for_others(finding.remedy)
    remedy = remedy if len(remedy) <= MAX_TEXT else ""  # a truncated command could do something different
    properties = {key: text for key, text in (("remedy", remedy), ("proof", finding.proof)) if text}
    return {
        "source": SOURCE,
        "category": "Resilience",
        "policy": finding.rule,
        "result": STATES.get(finding.state) or RESULTS.get(finding.severity, "warn"),
        "severity": SEVERITIES.get(finding.severity, "info"),
        "message": one_line(finding.detail, MAX_TEXT),
        **({"properties": properties} if properties else {}),
    }
