"""The project and the commit that the report of a local test names."""

import os
import subprocess

import pytest

from simian_army.features.resilience.actions.local_report import read_project
from simian_army.report.model import Project


def git(directory, *arguments):
    command = ["git", "-c", "user.name=Ada", "-c", "user.email=ada@example.com", *arguments]
    return subprocess.check_output(command, cwd=directory, text=True, timeout=60).strip()


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    shop = tmp_path / "shop"
    git(tmp_path, "init", "shop")
    (shop / "app.py").touch()
    git(shop, "add", ".")
    git(shop, "commit", "-m", "Start")
    return shop


def test_only_tracked_changes_count(shop):
    commit = git(shop, "log", "--format=%h")
    (shop / "report.html").touch()
    assert read_project(shop) == Project("shop", commit)
    (shop / "app.py").write_text("fixed")
    assert read_project(shop) == Project("shop", commit, is_modified=True)


def test_untracked_directory_has_no_commit(shop):
    (shop / "scratch").mkdir()
    assert read_project(shop / "scratch") == Project("scratch")


def test_git_is_optional(shop, monkeypatch):
    assert read_project(shop.parent, "store") == Project("store")
    monkeypatch.setenv("PATH", "")
    assert read_project(shop) == Project("shop")
