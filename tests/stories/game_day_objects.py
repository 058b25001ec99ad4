"""A team whose only access is to create GameDay objects in the embedded shop and read their status."""

import json
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import pytest
from msgspec.structs import replace

from simian_army.app.build import App
from simian_army.config.gameday_crd import definition
from simian_army.embedded.kube.request import Request
from simian_army.features.gameday.objects import controller
from simian_army.features.gameday.objects.build import game_day_controller
from simian_army.platforms.kubernetes.api.kinds import GAME_DAY
from simian_army.platforms.kubernetes.records.game_days import ORDER
from tests.stories.shop import EVICT_PODS, Clock, Json, Shop, monkey, running_agent
from tools.cluster.waiting import until

SCALE_DOWN = monkey("scale", "scale-down, params: {to: 3}", hold="1h", schedule="{manual: true}")
EVICT = {"monkey": "pods", "target": "web"}
HOLD = {"monkey": "scale", "target": "web"}
DENIED = {"monkey": "pods", "target": "checkout", "expect": "denied"}
"""Steps: one that passes, one that lasts until it is stopped, and one that is over at once."""


@dataclass(frozen=True)
class Team:
    """Does what kubectl would, in one namespace. ``clock`` is that of schedules and limits: a lease would not last."""

    shop: Shop
    namespace: str = "shop"
    clock: Clock = field(default_factory=Clock)

    def release(self, *monkeys: str, keys: str = "", **more: Any) -> None:
        """Configure these monkeys, with those called ``pods`` and ``scale`` released, and more ``keys`` for objects."""
        section = f"game_day_objects: {{monkeys: [pods, scale]{keys and ', '}{keys}}}"
        self.shop.configure(*(monkeys or (EVICT_PODS, SCALE_DOWN)), more=section, **more)

    @contextmanager
    def agent(self) -> Iterator[App]:
        """Run an agent."""
        with self.shop.app() as app, running_agent(app):
            yield app

    def apply(self, *steps: Json, name: str = "day", **more: Any) -> None:
        """Create an object, or change its spec."""
        spec = {"steps": steps, **more}
        if self._send("GET", name)[0] == 200:
            self.patch({"spec": spec}, name)
            return
        obj = {"apiVersion": GAME_DAY.api_version, "kind": GAME_DAY.name, "metadata": {"name": name}, "spec": spec}
        assert self._send("POST", body=obj)[0] == 201

    def patch(self, change: Json, name: str = "day", part: str = "") -> None:
        assert self._send("PATCH", name, part, change)[0] == 200

    def delete(self, name: str = "day") -> None:
        assert self._send("DELETE", name)[0] == 200

    def annotate(self, order: str | None, name: str = "day") -> None:
        self.patch({"metadata": {"annotations": {ORDER: order}}}, name)

    def order(self, word: str, name: str = "day") -> str:
        """Give an order as the status prints it, once it does, and wait for the answer. Return the annotation."""
        command = until(f"the command {word}", lambda: self.status(name).get("commands", {}).get(word), 60, 0.02)
        *words, annotation = shlex.split(command)
        assert words == ["kubectl", "-n", self.namespace, "annotate", "--overwrite", "gameday", name]
        value = annotation.removeprefix(f"{ORDER}=")
        assert self.answer_to(value, name).startswith(("Done", "Accepted"))
        return value

    def answer_to(self, order: str, name: str = "day") -> str:
        """Write the annotation, and return what the agent says to it."""
        self.annotate(order, name)
        until("an answer", lambda: self.status(name).get("order", {}).get("given") == order, 60, 0.02)
        return str(self.status(name)["order"]["answer"])

    def status(self, name: str = "day") -> Json:
        """Return the status if it is about the present generation."""
        obj = self._send("GET", name)[1]
        status: Json = obj.get("status") or {}
        return status if status.get("observedGeneration") == obj["metadata"]["generation"] else {}

    def wait(self, phase: str = "Finished", name: str = "day", saying: str = "") -> Json:
        """Return the status once it has this phase, and these words in its message."""

        def reached() -> Json:
            status = self.status(name)
            return status if status.get("phase") == phase and saying in status["message"] else {}

        try:
            return until(f"{name} to be {phase}", reached, 30, 0.02)
        except Exception as error:
            error.add_note(str(self.status(name)))
            raise

    def wait_for_rounds(self) -> None:
        """Wait until the agent has looked at all objects again: it has answered two new ones, one after the other."""
        for _ in range(2):
            self.apply(EVICT, name="zz-marker", suspend=True)
            self.wait("Suspended", "zz-marker")
            self.delete("zz-marker")

    def _send(self, method: str, name: str = "", part: str = "", body: Json | None = None) -> tuple[int, Any]:
        headers = {"content-type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        content = b"" if body is None else json.dumps(body).encode()
        code, answer = self.shop.server.answer(
            Request(method, GAME_DAY.path(self.namespace, name, part), content, headers)
        )
        return code, json.loads(json.dumps(answer))


def open_team(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> Team:
    """Install the definition, release the usual monkeys, and have agents look more often."""
    monkeypatch.setattr("simian_army.features.gameday.objects.build.INTERVAL", 0.05)
    monkeypatch.setattr(controller, "LIST_EVERY", 0.05)
    monkeypatch.setattr(controller, "IDLE_SHARE", 0)
    shop.create(definition())
    team = Team(shop)

    def with_clock(app: App) -> controller.Controller | None:
        made = game_day_controller(app)
        return made and replace(made, clock=team.clock)

    monkeypatch.setattr("simian_army.features.gameday.objects.build.game_day_controller", with_clock)
    team.release()
    return team


def conditions(status: Json) -> dict[str, str]:
    return {each["type"]: each["status"] for each in status["conditions"]}


def states(status: Json) -> list[str]:
    return [step["state"] for step in status["steps"]]


def web_replicas(shop: Shop) -> int:
    return int(shop.get("Deployment", "web")["spec"]["replicas"])


def wait_until_held(shop: Shop) -> None:
    until("web to be scaled down", lambda: web_replicas(shop) == 3, 60, 0.02)
