"""Put results into the terms of a local run. The scenarios and checks describe a pod."""

from __future__ import annotations

import re

from simian_army.core.resilience import ResilienceReport, ResilienceTest
from simian_army.core.values import replace
from simian_army.resilience.local.replica import CONTAINER

TERMS = {
    "on a test pod": "on a local process",
    "the test pod's log": "the measurement",
    "test pod": "process",
    "pod": "process",
    "two pods": "two processes",
    f"container {CONTAINER}": "the process",
    "after deletion": "after the stop signal",
    "deletion": "stop signal",
    "sidecar": "proxy",
    "node's kernel": "machine's kernel",
    "/PATH or the simian-army/request annotation": "/PATH",
}

_TERM = re.compile(rf"(?<![\w/.=-])(?:{'|'.join(TERMS)})(?![\w/:-]|\.\w)|on a test pod(?=:)")
"""Matches a term, unless it is part of a URL path, a host name or an ID."""


def reword(text: str) -> str:
    """Return a message about a pod as one about a process."""
    return _TERM.sub(lambda found: TERMS[found[0]], text)


def reword_report(report: ResilienceReport) -> ResilienceReport:
    """Reword the evidence and the notes. The advice stays, because the service will run in a pod."""
    return replace(
        report,
        tests=tuple(map(_reword_test, report.tests)),
        notes=tuple(map(reword, report.notes)),
        inconclusive=reword(report.inconclusive),
    )


def _reword_test(test: ResilienceTest) -> ResilienceTest:
    return replace(
        test,
        evidence=reword(test.evidence),
        weaknesses=tuple(replace(each, evidence=reword(each.evidence)) for each in test.weaknesses),
        checks=tuple(replace(each, evidence=reword(each.evidence)) for each in test.checks),
        experiments=tuple(replace(each, problem=reword(each.problem)) for each in test.experiments),
    )
