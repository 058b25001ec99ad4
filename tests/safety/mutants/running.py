"""Run the tests against each mutant, in a separate process in which only the mutated module is replaced."""

import ast
import gc
import os
import sys
from collections.abc import Iterator, Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_loader
from pathlib import Path
from threading import Event
from types import ModuleType
from typing import Any, NamedTuple

import pytest
from hypothesis import Phase, settings

import simian_army.config.schema  # noqa: F401 - slow to import, and knows no guard: once, before the forks
from simian_army.core.util.clock import SystemClock

LIMIT = 300.0
"""Seconds after which tests that have not ended count as having noticed: the flip runs in circles."""
OURS = ("simian_army", "tests")
OPTIONS = (
    *("-x", "-q", "-p", "no:cacheprovider", "-p", "no:xdist", "-o", "addopts=--import-mode=importlib"),
    *("-W", "ignore:Module already imported:pytest.PytestAssertRewriteWarning"),  # before the fork, for all
)


class Job(NamedTuple):
    """A module, what it is instead (None: as it is), and the tests in rounds: the next while nobody noticed."""

    module: str
    tree: ast.Module | None
    rounds: tuple[tuple[str, ...], ...]


def noticed(jobs: Sequence[Job], workers: int) -> Iterator[tuple[int, bool]]:
    """Yield the number of each job and whether its tests failed, as they end; ``workers`` run at a time."""
    clock = SystemClock()
    waiting = list(enumerate(jobs))
    running: dict[int, tuple[int, float]] = {}
    while waiting or running:
        while waiting and len(running) < workers:
            number, job = waiting.pop(0)
            running[_start(job)] = (number, clock.monotonic() + LIMIT)
        ended, status = os.waitpid(-1, os.WNOHANG)
        if ended in running:
            yield running.pop(ended)[0], status != 0
        for child, (_, ends) in running.items():
            if clock.monotonic() > ends:
                os.killpg(child, 9)  # the child leads a group of its own
        clock.wait(Event(), 0.02)


def _start(job: Job) -> int:
    gc.freeze()  # what both have stays shared
    if child := os.fork():
        return child
    code = 1
    try:
        os.setpgid(0, 0)
        quiet = os.open(os.devnull, os.O_RDWR)
        for stream in (0, 1, 2):
            os.dup2(quiet, stream)
        code = _run(job)
    finally:
        os._exit(code)


def _run(job: Job) -> int:
    """Return 0 if every round of tests passed."""
    # what fails need not be made small, and every run tries the same examples
    settings.register_profile("mutants", phases=[Phase.explicit, Phase.generate], derandomize=True, database=None)
    settings.load_profile("mutants")
    if job.tree is not None:
        if job.module in sys.modules:  # then all of ours is imported anew
            for name in [name for name in sys.modules if name.partition(".")[0] in OURS]:
                del sys.modules[name]
        sys.meta_path.insert(0, _Instead(job.module, job.tree))
    return next((int(code) for tests in job.rounds if (code := pytest.main([*OPTIONS, *tests]))), 0)


class _Instead(MetaPathFinder, Loader):
    """Imports one module from a tree."""

    def __init__(self, module: str, tree: ast.Module) -> None:
        self.module = module
        self.tree = tree

    def find_spec(self, name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        return spec_from_loader(name, self, origin=file_of(name)) if name == self.module else None

    def exec_module(self, module: ModuleType) -> None:
        names: dict[str, Any] = module.__dict__
        exec(compile(self.tree, file_of(self.module), "exec"), names)


def file_of(module: str) -> str:
    """Return the path of a module, from the folder of the project."""
    return str(Path(*module.split(".")).with_suffix(".py"))
