"""A failing plug-in denies new faults under its own name, and never blocks a revert."""

from collections.abc import Callable, Iterator
from importlib.metadata import EntryPoint, EntryPoints, entry_points

import pytest

from simian_army.cli import check
from simian_army.core.events.event import Phase
from simian_army.core.plugins import discovery as plugins
from simian_army.core.plugins.discovery import installed
from simian_army.core.util import threads
from simian_army.core.util.errors import UsageError
from simian_army.engine.check import scene_of
from simian_army.engine.decisions.guards import ThirdPartyGuard
from tests.stories import broken_plugins
from tests.stories.shop import CORDON_NODES, EVICT_PODS, NOON, Shop, denials, events, monkey, revert_all, run_monkey
from tools.cluster.waiting import until
from tools.command import run_simian

Install = Callable[..., None]
USE_GUARD = "guards: [{use: theirs}]"
BROKEN_GUARDS = {
    "Raises": "ZeroDivisionError",
    "Exits": "SystemExit",
    "Hangs": "no response within 0.3 s",
    "CannotBeCreated": "not today",
    "HangsWhenCreated": "no response within 0.3 s",
    "LooksBackToNoTime": "TypeError",
    "no_such_module:Guard": "ModuleNotFoundError",
}
"""Guards, and what is said of them."""


@pytest.fixture
def install(monkeypatch: pytest.MonkeyPatch) -> Iterator[Install]:
    """Install a class of ``broken_plugins``, or one at another address, as the plug-in ``theirs``."""
    found = [point for group in plugins.KINDS.values() for point in entry_points(group=group)]

    def install(name: str, kind: str = "guard") -> None:
        monkeypatch.setattr(threads, "LIMIT", 0.3 if "Hang" in name else 30.0)
        address = name if ":" in name else f"{broken_plugins.__name__}:{name}"
        theirs = EntryPoint("theirs", address, plugins.KINDS[kind])
        monkeypatch.setattr(plugins, "entry_points", lambda: EntryPoints([*found, theirs]))
        plugins.all_installed.cache_clear()

    broken_plugins.release.clear()
    broken_plugins.Allows.calls = broken_plugins.Hangs.calls = 0
    yield install
    broken_plugins.release.set()
    plugins.all_installed.cache_clear()


def test_a_correct_guard_is_asked_and_answers_under_its_configured_name(shop: Shop, install: Install) -> None:
    install("Allows")
    shop.configure(EVICT_PODS, safety=USE_GUARD)
    with shop.app() as app:
        (injected,) = run_monkey(app, "pods").taken
        assert [verdict.guard for verdict in injected.decisions if verdict.reason == "always"] == ["theirs"]
        assert type(app.engine.context.guards.when_recorded[0]).__module__ == "simian_army.safety.budget"
    assert broken_plugins.Allows.calls == 2, "before and after the baseline of the test requests"


@pytest.mark.slow
def test_a_guard_is_asked_again_as_it_declares(shop: Shop, install: Install) -> None:
    shop.configure(CORDON_NODES, safety=USE_GUARD)
    install("DeniesWhenRecorded")
    with shop.app() as app:
        assert denials(run_monkey(app, "nodes"))["theirs"] == "another one was quicker"
    install("EndsHeldFaults")
    with shop.app() as app:
        assert run_monkey(app, "nodes", 1).taken
        shop.clock.passed += 3
        until("the fault to be reverted", lambda: app.fault_holder.tick() or not shop.cordoned(), 30)
        assert events(app, Phase.REVERTED)[0].data["why"] == "theirs: it is held (see safety.guards)"


@pytest.mark.slow
def test_guards_that_break_deny_new_faults_and_held_ones_are_reverted(shop: Shop, install: Install) -> None:
    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
    shop.configure(EVICT_PODS, CORDON_NODES, safety=USE_GUARD)
    for hour, (name, reason) in enumerate(BROKEN_GUARDS.items()):
        install(name)
        with shop.app() as app:
            outcome = run_monkey(app, "pods", hour)
            assert not outcome.taken
            assert reason in denials(outcome)["theirs"]
    with shop.app() as app:
        assert app.recovery.recover() == 1
        revert_all(app)
    assert shop.cordoned() == []
    assert shop.evictions() == 0


def test_annotation_may_name_a_type_that_is_imported_only_for_type_checkers(shop: Shop, install: Install) -> None:
    install("HasTypeOnlyAnnotation")
    shop.configure(EVICT_PODS, safety="guards: [{use: theirs, with: {days: [1]}}]")
    assert installed("guard")["theirs"].parameters() == {"days": "Sequence[int] = (25,)"}
    with shop.app() as app:
        assert run_monkey(app, "pods").taken


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "name"),
    [
        ("guard", "HasTypeOnlyAnnotation"),
        ("guard", "CannotBeInspected"),
        ("monkey", "ExitsWhenCreated"),
        ("monkey", "HangsWhenCreated"),
        ("monkey", "MonkeyWithoutNeeds"),
        ("notifier", "ExitsWhenCreated"),
        ("fault", "FaultWithWrongOptions"),
    ],
)
def test_plug_in_cannot_stop_a_halt_or_a_revert(shop: Shop, install: Install, kind: str, name: str) -> None:
    with shop.app() as app:
        assert run_monkey(app, "nodes").taken
    install(name, kind)
    their_monkeys = {
        "monkey": ["{name: odd, use: theirs, on: kubernetes, schedule: {every: 1h}}"],
        "fault": [monkey("odd", "theirs")],
    }
    shop.configure(
        CORDON_NODES,
        *their_monkeys.get(kind, ()),
        safety=USE_GUARD if kind == "guard" else "",
        more="notices: [{use: theirs}]" if kind == "notifier" else "",
    )

    assert run_simian("halt", cwd=shop.config.parent).returncode == 0
    assert run_simian("revert", "--all", cwd=shop.config.parent).returncode == 0
    assert shop.cordoned() == []


@pytest.mark.slow
def test_every_other_mistake_of_a_guard_is_a_denial_too(shop: Shop) -> None:
    with shop.app(dry_run=True) as app:
        outcome = app.engine.fire(app.monkeys_by_name["pods"], NOON)
        entry = app.monkeys_by_name["pods"]
        fault = outcome.taken[0].fault
        scene = scene_of(app.engine.context, entry, fault)
    assert [kept.scene for kept in outcome.taken] == [None], "it has the history of all faults"
    for theirs in (
        broken_plugins.ReturnsTrue,
        broken_plugins.ReturnsOne,
        broken_plugins.GivesNoReason,
        broken_plugins.RaisesWhatCannotBePrinted,
    ):
        verdict = ThirdPartyGuard("theirs", theirs)(scene)
        assert (verdict.guard, verdict.allowed) == ("theirs", False), theirs
    for theirs in (broken_plugins.IsEarlyAtTimes, int):
        with pytest.raises((plugins.PluginError, AttributeError)):
            ThirdPartyGuard("theirs", theirs)  # type: ignore[arg-type]


def test_guard_with_a_non_boolean_faults_only_is_rejected() -> None:
    class Guard(broken_plugins.ReturnsTrue):
        faults_only = "no"

    with pytest.raises(plugins.PluginError, match="faults_only"):
        ThirdPartyGuard("theirs", Guard)


@pytest.mark.slow
def test_a_guard_that_hangs_is_not_asked_again_until_it_has_answered(shop: Shop, install: Install) -> None:
    install("Hangs")
    shop.configure(EVICT_PODS, safety=USE_GUARD)
    with shop.app() as app:
        assert len(run_monkey(app, "pods").denied) == 1, "no other target is tried while it hangs"
        assert "and is still running" in denials(run_monkey(app, "pods", 2))["theirs"]
        broken_plugins.release.set()
        until("the guard to answer", lambda: broken_plugins.Hangs.calls == 1, 30)
        assert run_monkey(app, "pods", 4).taken


@pytest.mark.slow
def test_check_says_which_guards_can_be_loaded(
    shop: Shop, install: Install, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(EVICT_PODS, safety=USE_GUARD)
    for name, words in (
        ("Allows", "guard theirs: loaded successfully"),
        ("CannotBeCreated", "theirs: failed to load"),
    ):
        install(name)
        check.check(config=shop.config)
        assert words in capsys.readouterr().out


@pytest.mark.slow
def test_a_fault_that_cannot_be_loaded_disables_its_monkey_alone(
    shop: Shop, install: Install, capsys: pytest.CaptureFixture[str]
) -> None:
    shop.configure(CORDON_NODES, monkey("broken", "theirs"))
    for hour, name in enumerate(("ExitingFault", "HangingFault")):
        install(name, "fault")
        with shop.app() as app:
            assert list(app.monkeys_by_name) == ["nodes"]
            with pytest.raises(UsageError, match="the fault theirs cannot be used"):
                app.monkeys.get("broken")
            assert run_monkey(app, "nodes", hour).taken
            revert_all(app)
    assert check.check(config=shop.config) == 1
    assert "monkey broken" in capsys.readouterr().out


def test_a_fault_that_lacks_methods_is_listed_with_all_of_them(install: Install) -> None:
    install("IncompleteFault", "fault")
    assert "prepare, inject, observe, revert" in installed("fault")["theirs"].error


@pytest.mark.parametrize("kind", ["monkey", "notifier"])
def test_every_parameter_of_a_built_in_plug_in_is_explained(kind: str) -> None:
    texts = {
        (plugin.name, name): text
        for plugin in installed(kind).values()
        if plugin.origin.startswith("simian-army ")
        for name, text in plugin.explain_parameters()
    }
    assert texts
    assert [key for key, text in texts.items() if text.startswith(("by default", "required", "not set"))] == []
    assert texts.get(("conformity", "max_age"), "").endswith("0 disables the check (by default 180)") is (
        kind == "monkey"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "kind", "entry"),
    [
        ("FaultPosingAsTest", "fault", monkey("pods", "theirs")),
        ("MonkeyPosingAsTest", "monkey", monkey("pods", "pod-evict", use="theirs")),
    ],
    ids=["fault", "monkey"],
)
def test_plugin_cannot_pose_as_a_resilience_test(
    shop: Shop, install: Install, name: str, kind: str, entry: str
) -> None:
    install(name, kind)
    shop.label("Namespace", "shop", "simian-army/theirs", "enabled")
    shop.configure(entry, budget="cooldown: 0s, max_percent: 100, per_day: 1")
    assert not plugins.runs_tests("theirs")
    with shop.app() as app:
        (injected,) = run_monkey(app, "pods").taken
        assert not injected.fault.is_test
        assert "budget" in denials(run_monkey(app, "pods", 1))
    assert shop.evictions() == 1


@pytest.mark.parametrize(
    ("declared", "tier", "evictions"),
    [
        ("[example.com/tier]", "gold", 0),
        ("[example.com/tier]", "bronze", 1),
        ("example.com/tier", "gold", 0),
        ("[7]", "bronze", 0),
    ],
)
def test_guard_sees_the_annotations_that_it_declares(
    shop: Shop, install: Install, declared: str, tier: str, evictions: int
) -> None:
    install("SparesGold")
    shop.annotate("Deployment", "web", "example.com/tier", tier)
    pods = monkey("pods", "pod-evict", select="{labels: app=web}")
    shop.configure(pods, safety=f"guards: [{{use: theirs, with: {{declared: {declared}}}}}]")
    with shop.app() as app:
        run_monkey(app, "pods")
    assert shop.evictions() == evictions
