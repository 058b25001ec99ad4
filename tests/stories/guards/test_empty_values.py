"""An empty value, which usually comes from an unset variable, never widens a fault."""

import pytest

from simian_army.actions.inject import parse_param
from simian_army.agent.fault_request import FaultRequest
from simian_army.app.context import read_config
from simian_army.config.load import load_for_revert
from simian_army.config.plugin_checks import check_use, likely_typos
from simian_army.core.model.entities import Fault
from simian_army.core.model.params import read_params
from simian_army.core.plugins.discovery import pick
from simian_army.core.util.errors import ConfigError, UsageError
from tests.safety.scenes import pod
from tests.stories.game_days import GameDays
from tests.stories.shop import EVICT_PODS, monkey

NARROWING = [
    ("network-partition", {}, "cidrs"),
    ("network-partition", {}, "peers"),
    ("outbound-blackhole", {"to": "redis"}, "networks"),
    ("pod-failure", {}, "container"),
    ("container-kill", {}, "container"),
]


def check_set(fault, params, key, text):
    """Validate ``simian inject FAULT shop/web --set KEY=TEXT``."""
    value = parse_param(text, pick("fault", fault).options.params[key])
    FaultRequest(fault, "shop/web", {**params, key: value}).check(["kubernetes"])


def mistakes(config):
    with pytest.raises(ConfigError) as raised:
        read_config(config)
    return [mistake.path for mistake in raised.value.mistakes if mistake.line]


@pytest.mark.parametrize("text", ["", " "])
@pytest.mark.parametrize(("fault", "params", "key"), NARROWING)
def test_blank_option_is_refused(fault, params, key, text):
    with pytest.raises(UsageError, match=f"{key} is empty"):
        check_set(fault, params, key, text)


def test_explicit_empty_list_is_accepted(shop):
    check_set("network-partition", {}, "cidrs", "[]")
    read_config(shop.configure(monkey("cut", "network-partition, params: {cidrs: []}")))


@pytest.mark.parametrize("value", [None, ""])
def test_stored_fault_keeps_its_meaning(value):
    stored = Fault("pod-failure", pod(), {"container": value})
    assert not read_params(stored, pick("fault", stored.kind).options.params)["container"]


@pytest.mark.parametrize("value", ["", "'${env:BLANK}'", "'${file:blank}'"])
def test_blank_parameter_is_refused_but_does_not_prevent_a_revert(shop, monkeypatch, value):
    monkeypatch.setenv("BLANK", "")
    (shop.folder / "blank").write_text("\n")
    config = shop.configure(monkey("fail", f"pod-failure, params: {{container: {value}}}"), EVICT_PODS)
    assert mistakes(config) == ["monkeys[0].with.params.container"]
    loaded, _ = load_for_revert(config, check_use)
    assert [section.name for section in loaded.settings.monkeys] == ["pods"]


@pytest.mark.parametrize(
    ("select", "path"),
    [
        ("labels: '${env:BLANK}'", "labels"),
        ("annotations: '${file:blank}'", "annotations"),
        ("namespace_labels: '${env:BLANK}'", "namespace_labels"),
        ("names: ['${env:BLANK}*']", "names[0]"),
        ("labels: ", "labels"),
    ],
)
def test_blank_filter_is_refused_but_does_not_prevent_a_revert(shop, monkeypatch, select, path):
    monkeypatch.setenv("BLANK", " ")
    (shop.folder / "blank").write_text("")
    config = shop.configure(monkey("web", "pod-evict", select=f"{{{select}}}"))
    assert mistakes(config) == [f"monkeys[0].select.{path}"]
    loaded, _ = load_for_revert(config, check_use)
    assert not loaded.settings.monkeys


@pytest.mark.slow
def test_game_days_blank_parameter_is_refused(shop):
    shop.configure()
    with pytest.raises(ConfigError, match=r"steps\[0\]\.params\.cidrs"):
        GameDays(shop).run("{fault: network-partition, target: shop/web, params: {cidrs: }}")


def test_host_bits_are_refused_in_an_option():
    check_set("outbound-blackhole", {"to": "redis"}, "networks", "203.0.113.7, 203.0.113.0/24")
    with pytest.raises(UsageError, match=r"192\.0\.0\.0/2"):
        check_set("outbound-blackhole", {"to": "redis"}, "networks", "203.0.113.7/2")


def test_host_bits_get_a_warning_in_a_file(shop):
    config = shop.configure(monkey("cut", "outbound-blackhole, params: {to: redis, networks: [203.0.113.7/2]}"))
    settings = read_config(config).settings
    assert [key for key, _, _ in likely_typos(settings)] == ["monkeys[0].with.params.networks"]

    fault = Fault("outbound-blackhole", pod(), settings.monkeys[0].with_["params"])
    assert "192.0.0.0/2" in pick("fault", fault.kind).options.warnings_for(fault)[0]
