"""Plug-ins are discovered through entry points, and an unusable one is reported with the reason."""

import sys
from importlib.metadata import EntryPoint, EntryPoints
from pathlib import Path

import pytest

from simian_army.config.plugin_checks import try_to_create
from simian_army.core.plugins import discovery as plugins
from simian_army.core.plugins.discovery import Plugin, installed, pick
from simian_army.core.util.errors import PluginError
from simian_army.faults.kubernetes.pod_delete import PodDelete


def test_a_plug_in_that_cannot_be_used_is_listed_with_the_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    offered = [
        ("good", "monkeys.chaos:ChaosMonkey"),
        ("missing", "no_such_module:Thing"),
        ("no-class", "monkeys.random_draw:_MODES"),
        ("twice", "monkeys.chaos:ChaosMonkey"),
        ("twice", "simian_army.core.model.entities:Target"),
    ]
    points = [EntryPoint(*names, plugins.KINDS["monkey"]) for names in offered]
    monkeypatch.setattr(plugins, "entry_points", lambda: EntryPoints(points))
    plugins.all_installed.cache_clear()
    try:
        found = installed("monkey")
        assert found["good"].make is not None
        assert "ModuleNotFoundError" in found["missing"].error
        assert "is not a class" in found["no-class"].error
        assert "multiple packages provide this plug-in" in found["twice"].error
        with pytest.raises(PluginError, match=r"missing from .* cannot be loaded: ModuleNotFoundError"):
            pick("monkey", "missing")
    finally:
        plugins.all_installed.cache_clear()


class HalfRenamed(PodDelete):
    stops = "reach"


def test_fault_with_a_former_option_is_disabled() -> None:
    point = EntryPoint("half", f"{__name__}:HalfRenamed", plugins.KINDS["fault"])
    plugin = plugins._load("fault", "half", [point])
    assert plugin.make is None
    assert "rename stops to unavailable" in plugin.error


def test_a_monkey_that_cannot_be_made_is_a_mistake_in_the_configuration() -> None:
    def failing() -> None:
        raise KeyError("home")

    for make, mistake in (
        (object, "odd does not implement the simian_army.Monkey protocol: it is missing name, needs, want, propose"),
        (failing, "odd cannot be created: KeyError: 'home'"),
    ):
        assert try_to_create(Plugin("monkey", "odd", "theirs", make), {})[1] == [("", mistake, "")]


@pytest.mark.registry
def test_every_built_in_plug_in_can_be_used_and_a_fault_says_how_it_ends() -> None:
    assert all(plugin.error == "" for kind in plugins.KINDS for plugin in installed(kind).values())
    stop = installed("fault")["instance-stop"].undo_info()
    assert (stop["reversible"], stop["restores"]) == (True, ["State.Name", "Tags"])
    assert stop["undo"]["state"].startswith("the instance's previous state")
    assert ["ec2:StopInstances"] in stop["permissions"]
    for plugin in installed("fault").values():
        if plugin.origin.startswith("simian-army "):
            alone = getattr(plugin.make, "without_agent", "")
            assert alone and ("nothing to revert" in alone) is not plugin.undo_info()["reversible"], plugin.name
    for reversible, alone in ((True, plugins.UNKNOWN_END), (False, plugins.NOTHING_TO_REVERT)):
        theirs = Plugin("fault", "mine", "theirs", type("Mine", (), {"reversible": reversible}))
        assert theirs.undo_info()["alone"] == alone


def test_of_two_packages_with_one_name_the_first_on_the_path_counts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for folder in ("first", "second"):
        package = tmp_path / folder / "acme-1.0.dist-info"
        package.mkdir(parents=True)
        (package / "METADATA").write_text("Name: acme\nVersion: 1.0\n")
        (package / "entry_points.txt").write_text(f"[simian_army.monkeys]\nacme = {folder}:Monkey\n")
    monkeypatch.setattr(sys, "path", [str(tmp_path / "first"), str(tmp_path / "second")])
    assert [point.value for point in plugins.entry_points()] == ["first:Monkey"]


def test_package_with_malformed_entry_points_is_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    package = tmp_path / "odd-1.dist-info"
    package.mkdir()
    (package / "METADATA").write_text("Name: odd\nVersion: 1\n")
    (package / "entry_points.txt").write_text("[simian_army.guards]\npay-day\n")
    monkeypatch.syspath_prepend(tmp_path)
    assert "pod-evict" in {point.name for point in plugins.entry_points()}
