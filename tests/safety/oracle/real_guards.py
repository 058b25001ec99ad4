"""Build the real guards from a configuration, as ``simian run`` does, with fake external systems."""

import json
import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from threading import Event as Signal
from types import SimpleNamespace
from typing import Any
from unittest import mock

import yaml

from simian_army.app.blackouts import blackout_guard
from simian_army.app.context import read_config
from simian_army.app.guards import GuardInputs, all_guards
from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import Decision
from simian_army.core.plugins.ports.aws import Alarm
from simian_army.core.plugins.ports.kubernetes import ExtensionService
from simian_army.core.plugins.protocols import Guard
from simian_army.core.util.errors import PlatformError
from simian_army.engine.decisions.guards import ask_guard
from simian_army.platforms.probe_server import Pairs, ProbeResponse
from simian_army.safety.probes.alertmanager import AlertmanagerProbe
from simian_army.safety.probes.cloudwatch import CloudWatchProbe
from simian_army.safety.probes.cluster import NodeProbe
from simian_army.safety.probes.probe import ConfiguredProbe, Probe, ProbeRequest, ProbeResult
from simian_army.safety.probes.prometheus import PrometheusProbe
from simian_army.safety.probes.runner import PendingProbe
from simian_army.safety.probes.web_page import WebPageProbe
from simian_army.safety.probes_guard import ProbesGuard
from simian_army.safety.webhooks import WebhooksGuard
from tests.safety.oracle.case import KINDS, Case, Config, Event, Outside, stopped_by
from tests.safety.oracle.random_config import ENVIRONMENT
from tests.safety.oracle.rules import RULES

NOW = datetime(2026, 1, 1, tzinfo=UTC)
CALENDAR = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//tests//oracle//EN\r\n{}END:VCALENDAR\r\n"


class StoppedClock:
    """A clock that stands still; scenes have times of their own."""

    def now(self) -> datetime:
        return NOW

    def monotonic(self) -> float:
        return 1000.0

    def wait(self, event: Signal, seconds: float) -> bool:
        return event.wait(seconds)


@dataclass
class FakeOutside:
    """What all systems answer now."""

    answers: Outside = field(default_factory=Outside)


@dataclass(frozen=True)
class RealGuards:
    """All guards by their names, and what systems outside answer to them."""

    guards: Mapping[str, Guard]
    outside: FakeOutside

    def verdicts(self, case: Case) -> dict[str, Decision]:
        self.outside.answers = case.outside
        return {name: ask_guard(guard, case.scene) for name, guard in self.guards.items()}

    def denying(self, case: Case) -> frozenset[str]:
        """Return which guards deny."""
        return frozenset(name for name, verdict in self.verdicts(case).items() if not verdict.allowed)


def make_guards(config: Config, folder: Path) -> RealGuards:
    """Write the configuration and its calendars, read it and make its guards."""
    for name, events in config.calendars.items():
        text = "".join(_event_text(number, event) for number, event in enumerate(events))
        folder.joinpath(name).write_text(CALENDAR.format(text))
    file = folder / "simian.yaml"
    file.write_text(yaml.safe_dump(json.loads(json.dumps(config.settings)), sort_keys=False))
    loaded = read_config(file)
    outside = FakeOutside()
    safety = loaded.settings.safety
    probes = [
        ConfiguredProbe(str(number), _probe(section, outside), frozenset(section.monkeys), section.held)
        for number, section in enumerate(safety.probes)
    ]
    services: Any = FakeSystem(outside, "services")
    environment = {name: value for name, value in os.environ.items() if name not in ENVIRONMENT}
    with mock.patch.dict(os.environ, environment | dict(config.environment), clear=True):
        guards = all_guards(
            GuardInputs(
                loaded.settings,
                FaultKinds(_fault_kinds()),
                blackout_guard(loaded, StoppedClock()),
                ProbesGuard(tuple(probes), DirectRunner()),
                platforms={},
                monkeys={},
            )
        )
    by_name = {guard.name: guard for guard in guards}
    if safety.protect_webhooks:
        by_name["webhooks"] = WebhooksGuard(services)
    return RealGuards({name: guard for name, guard in by_name.items() if name in RULES}, outside)


def _fault_kinds() -> dict[str, Any]:
    kinds: dict[str, Any] = {
        name: SimpleNamespace(
            reversible=kind.reversible, replaces=kind.replaced, unavailable=kind.stops, target_replaces=kind.anew
        )
        for name, kind in KINDS.items()
    }
    kinds["proxy-latency"].is_latency = True
    kinds["node-taint"].unavailable_for = stopped_by
    return kinds


def _event_text(number: int, event: Event) -> str:
    form, kind = ("%Y%m%d", ";VALUE=DATE") if event.days else ("%Y%m%dT%H%M%SZ", "")
    lines = [
        *("BEGIN:VEVENT", f"UID:{number}", "DTSTAMP:20250101T000000Z", "SUMMARY:freeze"),
        *(f"DTSTART{kind}:{event.start:{form}}", f"DTEND{kind}:{event.start + event.length:{form}}"),
        *([f"RRULE:FREQ=WEEKLY;COUNT={event.weeks}"] if event.weeks > 1 else []),
        *(["STATUS:CANCELLED"] if event.cancelled else []),
        "END:VEVENT",
    ]
    return "".join(f"{line}\r\n" for line in lines)


class DirectRunner:
    """Runs every request at once, in the same thread."""

    def now(self, requests: Sequence[ProbeRequest]) -> list[ProbeResult]:
        return [PendingProbe(request, 0.0).carry_out() for request in requests]

    latest = now

    def close(self) -> None:
        """Nothing is open."""


@dataclass
class FakeSystem:
    """A system outside, by the kind of probe that asks it, with the methods of every client that guards use."""

    outside: FakeOutside
    name: str
    host: str = "shop"
    key: tuple[str, str] = ("http://shop", "")
    timeout: float = 2.0
    clock: StoppedClock = field(default_factory=StoppedClock)

    @property
    def answers(self) -> Outside:
        if self.name in self.outside.answers.away:
            raise PlatformError("no response within 2 s")
        return self.outside.answers

    def post(self, path: str, form: Pairs) -> ProbeResponse:
        """Answer a query of Prometheus."""
        answers = self.answers
        sample = [NOW.timestamp() + answers.clock_ahead, str(answers.value)]
        data = {"resultType": "vector", "result": [{"metric": {}, "value": sample}] * answers.series}
        warnings = {"warnings": ["a store is away"]} if answers.warns else {}
        return _json({"status": "success", "data": data, **warnings})

    def get(self, path: str, params: Pairs = ()) -> ProbeResponse:
        """Answer with a web page, or with the alerts of Alertmanager."""
        answers = self.answers
        if self.name == "http":
            return ProbeResponse(answers.status, answers.text.encode())
        for_watchdog = any(name == "filter" and "Watchdog" in value for name, value in params)
        states = {name for name, value in params if value == "true"}
        found = [name for name, state in answers.alerts if state in states and (name == "Watchdog") == for_watchdog]
        return _json([{"labels": {"alertname": name}} for name in found])

    def alarms(self, patterns: Collection[str], scopes: Sequence[str]) -> list[Alarm]:
        return [
            Alarm(name, "1/eu-west-1", state, "")
            for name, state in self.answers.alarms
            if any(name.startswith(one[:-1]) if one.endswith("*") else name == one for one in patterns)
        ]

    def conditions(self, node: str) -> Mapping[str, str] | None:
        return self.answers.node

    def services(self) -> list[ExtensionService]:
        services = enumerate(self.answers.services)
        return [ExtensionService("webhook", namespace, str(number)) for number, (namespace, _) in services]

    def selector(self, front: ExtensionService) -> Mapping[str, str]:
        selector = self.answers.services[int(front.name)][1]
        if selector is None:
            raise PlatformError("it has no selector")
        return dict(selector)

    def error(self, reply: ProbeResponse, text: str) -> PlatformError:
        return PlatformError(text)

    def said(self, text: str) -> str:
        return text


def _probe(section: Any, outside: FakeOutside) -> Probe:
    system: Any = FakeSystem(outside, section.kind)
    match section.kind:
        case "prometheus":
            return PrometheusProbe(system, section.query, section.min, section.max)
        case "alertmanager":
            return AlertmanagerProbe(
                system, section.matchers, section.silenced, section.inhibited, section.always_firing
            )
        case "cloudwatch":
            return CloudWatchProbe(system, section.cloudwatch, section.regions, section.insufficient_data, 2.0)
        case "http":
            return WebPageProbe(system, section.status, section.contains)
        case _:
            return NodeProbe(system, 2.0)


def _json(content: Any) -> ProbeResponse:
    return ProbeResponse(200, json.dumps(content).encode())
