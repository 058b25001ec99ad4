"""If a key that holds a file is edited during a fault, the revert removes only our change, or the fault is stuck."""

from base64 import b64decode, b64encode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.core.model import marks
from simian_army.faults.kubernetes.common.field_change import FieldChange
from simian_army.faults.kubernetes.common.text_merge import UNKNOWN_HOST, revert_lines
from tests.faults.fake_port import FakePort

FILE = "password=true\nlog.level=info\n"
WRONG = {"value": "password=wrong\nlog.level=info\n"}
SECTIONS = "a:\n url: //a.example\nb:\n url: //b.example\n"


class Key:
    """A held fault on the key of a ConfigMap or Secret, whose text the test edits."""

    def __init__(self, kind, part, text, params):
        self.part = part
        self.encoded = (kind, part) != ("configmap", "data")
        self.port = FakePort(kind, **{part: {}})
        self.write(text)
        name = "secret-fault" if kind == "secret" else "config-fault"
        self.kind, self.fault, self.mark = self.port.inject(name, {"key": "file", **params})

    def read(self):
        value = self.port.obj[self.part]["file"]
        return b64decode(value).decode() if self.encoded else value

    def write(self, text):
        self.port.obj[self.part]["file"] = b64encode(text.encode()).decode() if self.encoded else text

    def edit(self, old, new):
        self.write(self.read().replace(old, new))

    def revert(self):
        return self.kind.revert(self.fault, self.mark)


each_key = pytest.mark.parametrize("place", [("configmap", "data"), ("configmap", "binaryData"), ("secret", "data")])


@each_key
def test_edit_of_another_line_survives(place):
    key = Key(*place, FILE, WRONG)
    key.edit("info", "débug")
    assert key.kind.observe(key.fault).holds
    for _ in range(2):
        assert key.revert().holds
        assert key.read() == "password=true\nlog.level=débug\n"
    assert not marks.is_marked(key.port.obj)
    assert key.port.nearby["secret"] == []


@each_key
@pytest.mark.parametrize("change", ["empty", "remove"])
def test_line_added_to_an_emptied_file_is_stuck_until_repaired(place, change):
    key = Key(*place, FILE, {"change": change})
    key.write("retries=3\n")
    assert not key.revert().holds
    assert (key.read(), marks.is_marked(key.port.obj)) == ("retries=3\n", True)
    assert bool(key.port.nearby["secret"]) is (place[0] == "secret")
    key.write(f"{FILE}retries=3\n")
    assert key.revert().holds
    assert key.port.nearby["secret"] == []


@pytest.mark.parametrize("mark_removed", [False, True])
def test_hosts_are_restored_or_stuck(mark_removed):
    key = Key("configmap", "data", "db=//db.example:5432\nlog=info\n", {"change": "dns"})
    if mark_removed:
        key.port.obj["metadata"].update(labels={}, annotations={})
    key.edit("5432", "6432")
    assert not key.revert().holds
    key.edit("6432\nlog=info", "5432\nlog=debug")
    assert key.revert().holds
    assert key.read() == "db=//db.example:5432\nlog=debug\n"


def test_backup_stays_until_the_original_is_back():
    key = Key("secret", "data", FILE, WRONG)
    key.edit("wrong", "rotated")
    result = key.revert()
    (backup,) = key.port.nearby["secret"]
    assert result.holds and "rotated" in key.read()
    assert result.facts[marks.RETAINED] == [f"secret shop/{backup['metadata']['name']}"]
    key.write(FILE)
    assert key.revert().holds
    assert key.port.nearby["secret"] == []


def test_edited_secret_without_backup_is_stuck():
    key = Key("secret", "data", FILE, WRONG)
    key.port.nearby["secret"].clear()
    key.edit("info", "debug")
    assert not key.revert().holds
    key.write(FILE)
    assert key.revert().holds


@pytest.mark.parametrize(
    ("before", "after", "current", "merged"),
    [
        (
            SECTIONS,
            "a:\n url: //X\nb:\n url: //X\n",
            "b:\n url: //X\na:\n url: //X\n",
            "b:\n url: //b.example\na:\n url: //a.example\n",
        ),
        (SECTIONS, "a:\n url: //X\nb:\n url: //X\n", "b:\n url: //X\n", "b:\n url: //b.example\n"),
        (SECTIONS, "a:\n url: //X\nb:\n url: //X\n", "a:\n url: //X\nc:\n url: //X\n", None),
        ("a=//a\nb=//b", "a=//X\nb=//X", "a=//X\nnew\nb=//X", "a=//a\nnew\nb=//b"),
        ("a=1\nb=2\n", "a=0\nb=2\n", "a=0\r\nb=2\r\n", None),
        ("a\nb\nc\nd", "a\nc\nd", "a\nc\ne", "a\nb\nc\ne"),
        ("a\nb\nc", "a\nc", "z\nc", None),
        ("a\nc", "a\nb\nc", "z\nb\nc", "z\nc"),
        ("true\n", "", "rotated\n", "rotated\n"),
        ("5", "1", "10", "10"),
    ],
    ids=["swapped", "deleted", "renamed", "inserted", "CRLF", "gap", "edited gap", "added", "rotated", "new value"],
)
def test_merge(before, after, current, merged):
    assert revert_lines(before, after.replace("X", UNKNOWN_HOST), current.replace("X", UNKNOWN_HOST)) == merged


texts = st.lists(st.sampled_from(["a", "b", "c", ""]), max_size=6).map("\n".join)


@pytest.mark.slow
@given(texts, texts)
def test_merge_of_unedited_texts(before, after):
    assert revert_lines(before, after, after) == before
    assert revert_lines(before, after, before) in (before, None)


@pytest.mark.parametrize(
    ("edited", "restored"),
    [
        ({"app": "proxy", "track": "canary"}, {"app": "web", "track": "canary"}),
        ({"app": "proxy", "track": "proxy", "tier": "a"}, {"app": "web", "track": "stable", "tier": "a"}),
        ({"app": "proxy"}, {"app": "web"}),
        ({"name": "web"}, {"name": "web"}),
    ],
)
def test_selector_is_restored_label_by_label(edited, restored):
    change = FieldChange(("spec", "selector"), {"app": "web", "track": "stable"}, {"app": "proxy", "track": "proxy"})
    assert change.without_our_part(edited) == restored
