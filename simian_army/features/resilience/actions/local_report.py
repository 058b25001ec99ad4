"""Build the report of a test outside a cluster, which has no ledger to be read from."""

import subprocess
from datetime import datetime
from pathlib import Path

from simian_army.app.context import actor
from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.names import SCOPE
from simian_army.core.model.tested_workloads import Location
from simian_army.report.model import STATUS_OF_KIND, LedgerRows, Project, Report, Section, TestedWorkload
from simian_army.report.runs import as_check, with_result
from simian_army.results.base.explanation import Advice
from simian_army.results.base.result import Result

_GIT_TIMEOUT = 5.0
"""The seconds for each Git command. The commit only labels the report, so it must not hold up the test."""


def build_report(run: str, tests: ResilienceReport, found: Result, started: datetime, ended: datetime) -> Report:
    """Return the report of a finished run."""
    status = STATUS_OF_KIND[found.kind]
    title = f"Resilience tests of {tests.name}"
    advice = (
        Advice(f"Fix {each.id} ({test.title}): {each.evidence}. {each.advice.rstrip('.')}")
        for test in tests.tests
        for each in test.weaknesses
        if not each.exempt
    )
    section = Section(
        name=tests.name,
        status=status,
        summary=found.reason,
        planned=f"{', '.join(test.title for test in tests.tests)}, {tests.nouns.place}",
        run=run,
        started=started,
        ended=ended,
        checks=with_result([as_check(tests.name, test) for test in tests.tests], found, title),
        advice=tuple(advice),
        verdict=found.as_json(),
        label=found.label,
        location=Location(SCOPE, name=f"local {tests.nouns.replica}"),
    )
    return Report(
        id=run,
        about=f"run {run}",
        title=title,
        fleet="none",
        by=actor(),
        status=status,
        summary=found.reason,
        started=started,
        ended=ended,
        dry_run=False,
        runs=(section,),
        evidence=LedgerRows(0, 0, ""),
        verdict=found.as_json(),
        label=found.label,
        resilience=(TestedWorkload(tests, found),),
    )


def read_project(directory: Path, name: str = "") -> Project:
    """Return the project in a directory, which is also its default name. The commit is empty unless Git knows it."""
    name = name or directory.name
    try:
        if not _git(directory, "ls-tree", "HEAD"):  # an unrelated repository contains the directory
            return Project(name)
        commit = _git(directory, "rev-parse", "--short", "HEAD")
        # Untracked files do not count, because an earlier report would be one.
        changes = _git(directory, "status", "--porcelain", "--untracked-files=no")
    except OSError, subprocess.SubprocessError:
        return Project(name)
    return Project(name, commit, is_modified=bool(changes))


def _git(directory: Path, *arguments: str) -> str:
    command = ["git", "--no-optional-locks", *arguments]  # otherwise, `git status` writes to the index
    done = subprocess.run(command, cwd=directory, capture_output=True, timeout=_GIT_TIMEOUT, check=True)
    return done.stdout.decode(errors="replace").strip()
