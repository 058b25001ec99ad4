"""The fleet whose processes the crash tests kill."""

import os
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.crash.dying_agent import skip_overrun
from tests.crash.fleet import Fleet
from tests.crash.points import Case
from tests.crash.sites import open_site, shared_node


@pytest.fixture
def fleet(case: Case, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Fleet]:
    monkeypatch.setenv("KUBECONFIG", os.devnull)  # the site sets it to its own
    skip_overrun(case.fault_kind, monkeypatch.setattr)
    with open_site(case.fault_kind.platform, tmp_path) as site:
        fleet = Fleet(site, case, tmp_path)
        fleet.write_config()
        with shared_node(site) if case.setting == "partial" else nullcontext():
            yield fleet
