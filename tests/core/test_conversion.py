"""Threads can convert to a type that none of them has used before."""

import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest

from simian_army.core.util.conversion import convert, create_decoder, create_schema, decode, decode_yaml

ROOT = Path(__file__).parents[2]

inspecting = {"now": 0, "most": 0}
lock = threading.Lock()


def slow_int():
    """An annotation that takes time to evaluate, and counts the threads that evaluate it."""
    with lock:
        inspecting["now"] += 1
        inspecting["most"] = max(inspecting.values())
    threading.Event().wait(0.02)
    with lock:
        inspecting["now"] -= 1
    return int


USES = {
    "convert": lambda kind: convert({"value": 1}, kind).value == 1,
    "decode": lambda kind: decode('{"value": 1}', kind).value == 1,
    "decode_yaml": lambda kind: decode_yaml("value: 1", kind).value == 1,
    "create_decoder": lambda kind: create_decoder(kind).decode('{"value": 1}').value == 1,
    "create_schema": lambda kind: create_schema(kind)["$defs"]["Sample"]["required"] == ["value"],
}


@pytest.mark.parametrize("use", USES.values(), ids=USES)
def test_one_thread_at_a_time_inspects_a_type(use):
    inspecting["most"] = 0

    class Sample(msgspec.Struct):
        value: slow_int()

    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(use, [Sample] * 4))
    assert inspecting["most"] == 1


@pytest.mark.parametrize(
    "code",
    [
        "import msgspec; msgspec.convert({}, dict)",
        "import msgspec; msgspec.json.Decoder(dict)",
        "import msgspec; msgspec.json.schema(dict)",
        "import msgspec; msgspec.msgpack.decode(b'', type=dict)",
        "import msgspec as fast; fast.toml.decode('', type=dict)",
        "from msgspec import yaml; yaml.decode('', type=dict)",
        "from msgspec import json as fast; fast.decode('', type=dict)",
        "from msgspec.json import decode as parse",
        "from msgspec.inspect import type_info",
    ],
)
def test_linter_rejects_calls_that_bypass_the_lock(code):
    ruff = [Path(sys.executable).with_name("ruff"), "check", "--no-cache", "--stdin-filename", "simian_army/new.py"]
    checked = subprocess.run(ruff, input=code, cwd=ROOT, capture_output=True, text=True, check=False)
    assert "simian_army.core.util.conversion" in checked.stdout
