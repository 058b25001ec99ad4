"""Event payloads store their fields under the released keys, and can read any row."""

import ast
import inspect
import json
from datetime import UTC, datetime
from importlib import import_module
from pkgutil import iter_modules

import pytest

from simian_army.core.events import payloads
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.events.payloads.faults import EndData, IntentData
from simian_army.core.events.payloads.fields import Payload
from simian_army.core.events.payloads.results import OutcomeData
from simian_army.core.events.payloads.runs import SummaryData
from simian_army.core.model.reasons import Code, Reason
from tests.sources import HOME, source_files

NOON = datetime(2026, 3, 4, 12, tzinfo=UTC)
MODULES = [import_module(f"{payloads.__name__}.{module.name}") for module in iter_modules(payloads.__path__)]
CLASSES = dict.fromkeys(kind for module in MODULES for _, kind in inspect.getmembers(module, inspect.isclass))
PAYLOADS = [kind for kind in CLASSES if issubclass(kind, Payload)]
ODD_VALUES = [None, True, 7, 1.5, "odd", [], [7], [None, {}], [[7]], {}, {"odd": [7]}]


class SameValue(dict):
    """A row that has one value under every key."""

    def __init__(self, value):
        super().__init__(odd=value)

    def get(self, _key, _default=None):
        return self["odd"]


def read_all(payload):
    kind = type(payload)
    return {name: getattr(payload, name) for name in dir(kind) if isinstance(getattr(kind, name), property)}


def test_only_given_fields_are_stored():
    intent = IntentData(fault="pod-evict", target_kind="pod", undo=None, deadline=NOON, reached=())
    assert intent.data == {"kind": "pod-evict", "strikes": "pod", "undo": None, "deadline": NOON.isoformat()}


def test_reason_survives_the_ledger():
    why = Reason(Code.HALTED, "halted in shop by ann", scope="shop")
    event = AuditEvent(NOON, "run", Phase.REVERTED, "ann", data=json.loads(json.dumps(EndData(why=why).data)))
    assert (EndData.of(event).why, event.data["why"]) == (why, why.text)


def test_merging_keeps_unknown_keys():
    merged = OutcomeData.from_json({"outcome": "clean", "added_later": 1}) | OutcomeData(outcome="bad")
    assert merged.data == {"outcome": "bad", "added_later": 1}


@pytest.mark.parametrize("kind", PAYLOADS)
def test_any_row_can_be_read(kind):
    defaults = read_all(kind.from_json({}))
    for value in ODD_VALUES:
        found = read_all(kind.from_json(SameValue(value)))
        assert all(isinstance(found[name], str) for name, default in defaults.items() if isinstance(default, str))


def test_odd_key_hides_nothing_else():
    denied = [7, {"name": "pod shop/web-1", "verdicts": [{"guard": "quorum", "allowed": False}]}]
    summary = SummaryData.from_json({"candidates": "many", "eligible": 2, "drawn": denied})
    assert (summary.found, summary.eligible) == (0, 2)
    assert [(fault.name, verdict.guard) for fault, verdict in summary.denials()] == [("pod shop/web-1", "quorum")]


@pytest.mark.parametrize(
    ("data", "error"), [({}, KeyError), ({"deadline": 7}, TypeError), ({"deadline": "soon"}, ValueError)]
)
def test_strict_view_never_guesses(data, error):
    intent = IntentData.from_json(data, strict=True)
    assert intent.reached == ()
    with pytest.raises(error):
        _ = intent.deadline


def test_fault_with_unreadable_undo_counts_as_held():
    assert IntentData.from_json({"undo": "odd"}).is_held


def raw_uses(tree):
    """Yield the lines that look up a key in the data of an event, alias that data, or create an event from keys."""

    def is_data(node):
        return isinstance(node, ast.Attribute) and node.attr == "data" and not is_other(node.value)

    def is_other(node):  # validators, and the responses of Prometheus
        return isinstance(node, ast.Name) and node.id in ("info", "answer", "greeting")

    for node in ast.walk(tree):
        match node:
            case ast.Subscript(value) | ast.Attribute(value, "get") | ast.Compare(_, [ast.In() | ast.NotIn()], [value]):
                found = is_data(value)
            case ast.Assign(_, value):
                found = any(map(is_data, value.elts if isinstance(value, ast.Tuple) else [value]))
            case ast.Call(ast.Attribute(factory, "create"), _, keywords) if "event_factory" in ast.unparse(factory):
                found = any(keyword.arg not in ("payload", "key") for keyword in keywords)
            case _:
                found = False
        if found:
            yield node.lineno


@pytest.mark.slow
def test_only_payloads_know_stored_keys():
    files = [file for file in source_files() if not {"payloads", "embedded"} & set(file.parts)]
    found = [
        f"{file}:{line}" for file in files for line in raw_uses(ast.parse((HOME / file).read_text(encoding="utf-8")))
    ]
    assert found == [], "declare the key in simian_army/core/events/payloads/, and use that field"
