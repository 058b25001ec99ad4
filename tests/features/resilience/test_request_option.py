"""The values of `--request`, and the commands that repeat them."""

import os
import shlex

import pytest

from simian_army.core.model.resilience.experiments import Experiment
from simian_army.core.model.resilience.model import ResilienceTest
from simian_army.core.model.resilience.routes import MAX_BODY_BYTES, names_of
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.errors import UsageError
from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.actions.retests import plan_retests
from simian_army.features.resilience.actions.spellings import normalise
from simian_army.features.resilience.planning.command_line import format_command
from simian_army.features.resilience.planning.options import TestOptions


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path


def read(*requests):
    return resolve(normalise(TestOptions(request=requests))).routes.requests


def test_only_a_get_keeps_its_query_in_its_name():
    requests = read("/a?q=1", "GET /a?q=1", "post /a?q=1&czNjcmV0== {}", "PURGE /a")
    assert names_of(requests) == ("/a?q=1", "POST /a?q=***&***", "PURGE /a")
    assert [each.is_write for each in requests] == [False, True, True]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_json_file_is_sent_as_utf_8(folder, encoding):
    (folder / "my cart.json").write_text('{"name": "Zoë"}', encoding)
    assert read("PUT /cart @my cart.json")[0].body == '{"name": "Zoë"}'.encode()


def test_binary_file_is_sent_unchanged(folder):
    (folder / "image").write_bytes(bytes(range(256)))
    assert read("PUT /avatar @image")[0].body == bytes(range(256))


@pytest.mark.parametrize(
    "requests",
    [
        ["POST orders s3cret"],
        ["/orders s3cret"],
        ["api/orders s3cret"],
        ["POST key=s3cret"],
        ["products", "/orders s3cret"],
        ["products", 'POST {"a":"s3cret"}'],
        ["POST/orders?key=s3cret"],
        ['POST /orders{"a":"s3cret"}'],
        ["POST /orders {a: s3cret}"],
        ["GET /orders s3cret"],
        ["POST /orders?key=s3cret @missing"],
        ["POST /orders @pipe"],
        ["POST /orders @commented.json"],
        ["POST /orders @large"],
        ["POST /a " + "s3cret" * 6000, "POST /b " + "s3cret" * 6000],
        ["POST /orders s3cret", "POST /orders other"],
        ["POST /orders BODY"],
        ["POST /orders?key=***"],
    ],
)
def test_invalid_request_is_refused_without_being_quoted(folder, requests):
    os.mkfifo("pipe")
    (folder / "commented.json").write_text("// s3cret\n{}")
    (folder / "large").write_bytes(bytes(MAX_BODY_BYTES + 1))
    with pytest.raises(UsageError) as error:
        read(*requests)
    assert "s3cret" not in str(error.value)


def test_retests_have_placeholders_and_keep_file_names():
    options = TestOptions(workload="shop/web", request=["POST /a?k=s3cret s3cret", "PUT /b @b.json"], max_writes=99)
    unsettled = [Experiment("stop", ("POST /a?k=***", "PUT /b"))]
    (retest,) = plan_retests(ResilienceTest("shutdown"), unsettled, options, ResilienceSettings())
    for command in (format_command(options), retest.command):
        assert {"POST /a?k=*** BODY", "PUT /b @b.json", "99"} <= {*shlex.split(command)}


def test_write_can_have_a_successor():
    options = TestOptions(request=["PUT /basket {}"], successor=["POST /cart=PUT /basket"])
    assert resolve(options).routes.successors == {"POST /cart": "PUT /basket"}


@pytest.mark.parametrize("successor", ["POST /a?k=s3cret=/b", "POST /a s3cret=/b", "POST /a s3cret", "/a=/b s3cret"])
def test_invalid_successor_is_refused_without_being_quoted(successor):
    with pytest.raises(UsageError) as error:
        resolve(TestOptions(successor=[successor]))
    assert "s3cret" not in str(error.value)


def test_pasted_retest_sends_no_placeholder():
    printed = format_command(TestOptions(request=["POST /a?token=s3cret"]))
    with pytest.raises(UsageError):
        read(shlex.split(printed)[-1])
