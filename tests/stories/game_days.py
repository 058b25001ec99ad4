"""Write, run and interrupt game days in the shop."""

import json
import re
import subprocess
import sys
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any

import pytest

from simian_army.agent.temporary_monkeys import monkey_for_step
from simian_army.app.context import read_config
from simian_army.config.gameday import load_gameday
from simian_army.core.events.event import Phase
from simian_army.features.gameday.build import known_names
from simian_army.features.gameday.cli.gameday import gameday
from simian_army.features.gameday.executors import LocalExecutor
from simian_army.features.gameday.leader import DayLeader, DayOptions, RunnerDependencies
from simian_army.features.gameday.log import GameDayLog
from tests.stories.shop import (
    Json,
    Shop,
    events,
)
from tools.cluster.waiting import PATIENT

EVICT = "{monkey: pods, target: shop/web}"
CORDON = "{fault: node-cordon, target: node node-c, hold: 2s, traffic: false}"
CORDON_FOR_LONG = "{fault: node-cordon, target: node node-c, hold: 1h, traffic: false}"
REFUSED = "{monkey: pods, target: shop/checkout, expect: denied}"


def write_steps(shop: Shop, *steps: str, steady_state: str = "[]") -> Path:
    file = shop.folder / "day.yaml"
    lines = ["name: a day", "steps:", *(f"  - {step}" for step in steps), f"steady_state: {steady_state}"]
    file.write_text("\n".join(lines) + "\n")
    return file


def in_second_terminal(shop: Shop, *words: str) -> str:
    """Run a command while another one runs in this process. Return what it prints, on one line."""
    command = [sys.executable, "-m", "simian_army", *words]
    done = subprocess.run(command, cwd=shop.folder, capture_output=True, text=True, timeout=PATIENT, check=False)
    return " ".join((done.stdout + done.stderr).split())


class GameDays:
    """Runs ``simian gameday`` with these steps."""

    def __init__(self, shop: Shop) -> None:
        self._shop = shop

    def run(self, *steps: str, steady_state: str = "[]", **options: Any) -> tuple[int, Json]:
        """Return the exit code and the report."""
        report = self._shop.folder / "report.json"
        file = write_steps(self._shop, *steps, steady_state=steady_state)
        code = gameday(file, config=self._shop.config, report=report, **options)
        return code, json.loads(report.read_text())


def states(report: Json) -> list[str]:
    return [step["state"] for step in report["steps"]]


class Killed(BaseException):
    """Ends a game day where it is: nothing is reverted or recorded after that."""


def kill_in_step_two(shop: Shop, *steps: str, steady_state: str = "[]", **options: Any) -> str:
    """Run a game day that is killed as soon as its second step holds its fault; returns its id."""

    plan = load_gameday(write_steps(shop, *steps, steady_state=steady_state), known_names(read_config(shop.config)))
    days = list[str]()
    with shop.app() as app:

        class KilledExecutor(LocalExecutor):
            def inject_approved(self) -> None:
                if any(event.data["kind"] == "node-cordon" for event in events(app, Phase.OBSERVED)):
                    raise Killed

        def executor(log: GameDayLog) -> LocalExecutor:
            entry = partial(monkey_for_step, app.monkeys)
            return KilledExecutor(app.engine, app.fault_holder, app.context.clock, log, entry, lambda: None)

        app.fault_holder.start()
        leader = DayLeader(GameDayLog(app.context.ledger, app.context.event_factory), app.context.day_locks)
        with pytest.raises(Killed):
            leader.lead(
                plan,
                DayOptions(on_begin=days.append, **options),
                Event(),
                lambda _first: nullcontext(RunnerDependencies(executor)),
            )
        app.fault_holder.close()
    assert shop.cordoned() == ["node-c"]
    return days[0]


def then(step: str, more: str) -> str:
    return f"{step[:-1]}, {more}}}"


ASKING = then(REFUSED, "pause: ask")


def steps(text: str) -> list[str]:
    """Return what each step does, with what it expects if that is not a hit."""
    found = re.findall(r"^    (?:fault|monkey|expect): (.*)$", text, re.MULTILINE)
    return " ".join(found).replace(" denied", "=denied").replace(" any", "=any").split()
