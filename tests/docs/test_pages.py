"""The documentation is up to date: links resolve, tables match the code, and examples work."""

import importlib
import inspect
import pkgutil
import re
import subprocess
import sys
import unittest
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from random import Random
from textwrap import dedent
from types import ModuleType
from typing import Any

import pytest

from simian_army import FaultKind, Guard, safety
from simian_army.app.guards import BUILT_IN
from simian_army.cli.commands import COMMANDS
from simian_army.cli.plugins import first_paragraph
from simian_army.config.gameday import KnownNames, StepSection, load_gameday
from simian_army.config.model import fields_of
from simian_army.core.fault_options import FaultOptions
from simian_army.core.plugins.by_hand import DEFAULT_HOLD
from simian_army.core.plugins.discovery import KINDS, installed
from simian_army.core.util.manual_pages import manual_page
from simian_army.core.util.values import replace
from simian_army.engine.decisions.guard_options import FLAGS, GuardOptions
from simian_army.features.resilience import failures
from simian_army.features.resilience.harness import messages, proxy
from simian_army.features.resilience.observations.start_and_stop import Startup
from simian_army.features.resilience.registry import all_failures
from simian_army.results.base.result import EXIT_CODES
from simian_army.results.runs.game_days import RESULT_KINDS
from simian_army.testing import FaultCase, KubernetesWorld, conformance
from tests.config.samples import KNOWN
from tests.crash.points import CASES
from tests.faults.suites import SUITES
from tests.safety.scenes import pod, scene
from tests.sources import source_files
from tools.docs import (
    configuration,
    counters,
    faults,
    guards,
    install,
    limits,
    observing,
    tables,
    versions,
    weaknesses,
)

ROOT = Path(__file__).parents[2]
PAGES = {str(page.relative_to(ROOT)): page for page in (*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"))}
NOTES = {
    str(page.relative_to(ROOT)): page
    for folder in (
        "benchmarks",
        "config",
        "examples",
        "monkeys",
        "safety",
        "scheduler",
        "simian_army",
        "tests",
        "tools",
    )
    for page in (ROOT / folder).rglob("README.md")
}
"""Notes for makers, beside the code that they are about."""

GUARD_RECIPE = "safety/README.md"
MONKEY_RECIPE = "monkeys/README.md"
SCHEDULER_RECIPE = "scheduler/README.md"
FAULT_RECIPE = "simian_army/faults/README.md"
CHECK_RECIPE = "simian_army/features/resilience/checks/README.md"
FAILURE_RECIPE = "simian_army/features/resilience/failures/README.md"


def read(name: str) -> str:
    return (PAGES | NOTES)[name].read_text()


def recipe(name: str) -> list[str]:
    """The Python blocks in the numbered steps of a recipe."""
    blocks = re.findall(r"^   ```python\n(.*?)^   ```", read(name), re.MULTILINE | re.DOTALL)
    return [dedent(block) for block in blocks]


def anchors(text: str) -> set[str]:
    """The anchors of a page's headings, as GitHub and GitLab make them."""
    heads = re.findall(r"^#+ (.*)$", text, re.MULTILINE)
    return {re.sub(r"[^\w-]", "", head.lower().replace(" ", "-")) for head in heads}


def rows(text: str, head: str) -> list[list[str]]:
    """The cells of the table that begins with this head."""
    table = text[text.index(f"| {head} |") :].split("\n\n", maxsplit=1)[0].splitlines()[2:]
    return [[cell.strip(" `") for cell in row.strip("|").split("|")] for row in table]


@pytest.mark.parametrize("name", sorted(PAGES | NOTES))
def test_every_link_leads_somewhere(name: str) -> None:
    page = (PAGES | NOTES)[name]
    broken = []
    for link in re.findall(r"\]\((?!https?:)(.*?)\)", page.read_text()):
        path, _, anchor = link.partition("#")
        target = (page.parent / path).resolve() if path else page
        if not target.exists() or (anchor and anchor not in anchors(target.read_text())):
            broken.append(link)
    assert broken == []


@pytest.mark.registry
def test_the_index_links_to_every_page() -> None:
    linked = {f"docs/{link}" for link in re.findall(r"\]\((.*?)\)", read("docs/README.md"))}
    assert {name for name in PAGES if name.startswith("docs/")} - linked == {"docs/README.md"}


def test_the_readme_links_to_the_index_and_the_top_level_pages() -> None:
    names = ["docs/README.md", *(name for name in PAGES if "/" not in name)]
    assert [name for name in names if f"]({name})" not in read("README.md")] == ["README.md"]


@pytest.mark.slow
def test_messages_alerts_and_values_name_pages_and_sections_that_exist() -> None:
    files = [*(ROOT / file for file in source_files()), *ROOT.glob("helm/**/*.yaml"), *ROOT.glob("examples/**/*.yaml")]
    pattern = r"(?:docs/|manual_page\(['\"])([a-z/-]+\.md)(?:#([\w-]+))?"
    named = {found for file in files for found in re.findall(pattern, file.read_text())}
    assert ("guides/ledger.md", "leader") in named
    for page, anchor in named:
        assert anchor in {"", *anchors(Path(manual_page(page)).read_text())}, page


@pytest.mark.slow
def test_texts_for_terminals_and_editors_have_no_markdown_links() -> None:
    summaries = [first_paragraph(plugin.make) for plugin in installed("fault").values()]
    schema = (ROOT / "helm/simian-army/values.schema.json").read_text().splitlines()
    assert [text for text in summaries + schema if "](../" in text] == []


def test_commands_to_copy_name_their_cluster() -> None:
    blocks = (block for name in PAGES for block in re.findall(r"```(?:sh|bash)\n(.*?)```", read(name), re.DOTALL))
    lines = (line for block in blocks for line in block.replace("\\\n", "").splitlines())
    commands = [line for line in lines if re.search(r"\b(kubectl (?!config)|helm (install|upgrade|uninstall))", line)]
    assert commands and [line for line in commands if not re.search(r"--(kube-)?context ", line)] == []


@pytest.mark.registry
def test_contributors_find_all_notes() -> None:
    contributing = read("CONTRIBUTING.md") + read("ARCHITECTURE.md")
    assert [name for name in NOTES if f"]({name})" not in contributing] == []


@pytest.mark.parametrize(
    ("page", "part"),
    [
        (configuration.PAGE, configuration.part),
        (configuration.RULES_PAGE, configuration.part),
        (counters.PAGE, counters.part),
        (faults.PAGE, faults.part),
        (guards.PAGE, guards.part),
        (install.PAGE, install.part),
        (install.MANUAL_PAGE, install.manual_part),
        (observing.PAGE, observing.part),
        (limits.PAGE, limits.part),
        (weaknesses.PAGE, weaknesses.part),
    ],
    ids=lambda value: getattr(value, "stem", None),
)
@pytest.mark.registry
def test_the_tables_that_are_made_from_the_code_are_up_to_date(page: Path, part: Callable[[str], str]) -> None:
    text = page.read_text()
    assert tables.renewed(text, part) == text, "run `make docs` and commit what it writes"


@pytest.mark.parametrize("file", versions.FILES, ids=lambda file: file.name)
def test_files_name_the_version_of_today(file: Path) -> None:
    assert versions.renewed(file.read_text()) == file.read_text(), "run `make docs` and commit what it writes"


@pytest.mark.slow
@pytest.mark.registry
def test_every_section_and_key_of_the_configuration_is_described() -> None:
    sections = [f"keys {path}".strip() for path in configuration.sections()]
    assert sorted(tables.names(read("docs/reference/configuration.md"))) == sorted([*sections, "with"])
    keys = re.findall(r"^\| `.*$", "\n".join(map(configuration.part, sections)), re.MULTILINE)
    assert [row for row in keys if row.endswith("|  |")] == []


@pytest.mark.registry
def test_every_fault_has_a_section_and_contributors_see_how_it_is_tested() -> None:
    assert set(re.findall(r"^### ([a-z-]+)$", read("docs/reference/faults.md"), re.MULTILINE)) == SUITES.keys()
    (named,) = re.findall(r"all but (.*?) are tested with agents killed", read("tests/faults/README.md"))
    assert set(re.findall(r"`(.*?)`", named)) == SUITES.keys() - {case.kind for case in CASES}
    assert [name for name, suite in SUITES.items() if suite.without] == [], "the page lists no skipped checks"


@pytest.mark.registry
def test_the_page_of_commands_has_them_all() -> None:
    assert set(re.findall(r"`simian ([a-z]+)", read("docs/reference/commands.md"))) == COMMANDS.keys()


@pytest.mark.registry
def test_every_guard_is_created() -> None:
    modules = [
        importlib.import_module(f"{safety.__name__}.{module.name}") for module in pkgutil.iter_modules(safety.__path__)
    ]
    written = {one for module in modules for name, one in vars(module).items() if name.endswith("Guard")}
    assert written - {Guard} == BUILT_IN.keys(), "add it to BUILT_IN in simian_army/app/guards.py"


@pytest.mark.registry
def test_the_reference_names_every_kind_of_monkey() -> None:
    (monkeys,) = re.findall(r"Kind of monkey: (.*)", read("docs/reference/configuration.md"))
    assert {*re.findall(r"`(\w+)`", monkeys)} == installed("monkey").keys()


@pytest.mark.parametrize(
    "page",
    [
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "simian_army/features/resilience/README.md",
        "config/README.md",
        SCHEDULER_RECIPE,
        GUARD_RECIPE,
        MONKEY_RECIPE,
        FAULT_RECIPE,
        CHECK_RECIPE,
        FAILURE_RECIPE,
    ],
)
def test_pages_for_contributors_name_files_that_exist(page: str) -> None:
    named = re.findall(r"`([\w./*-]+/[\w.*-]*)`", read(page))
    paths = [path for path in named if not re.search(r"[A-Z]{4}", path)]  # NAME.py stands for a file to write
    assert paths
    assert [path for path in paths if not (ROOT / path).exists() and not (ROOT / "simian_army" / path).exists()] == []


@pytest.mark.registry
def test_the_map_has_every_package() -> None:
    packages = [file.parent.name for file in ROOT.glob("simian_army/*/__init__.py")]
    assert packages
    assert [name for name in packages if f"`{name}/`" not in read("ARCHITECTURE.md")] == []


def test_the_guard_in_the_guide_for_contributors_works(monkeypatch: pytest.MonkeyPatch) -> None:
    guard, _setting, _line, its_test = recipe(GUARD_RECIPE)
    module = ModuleType("simian_army.safety.spared_label")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    exec(guard, vars(module))
    there: dict[str, Any] = {}
    exec(its_test, there)
    there["test_labelled_target_is_spared"]()


@pytest.mark.parametrize(
    ("page", "number", "file"),
    [
        (GUARD_RECIPE, 0, "safety/spared_label.py"),
        (FAULT_RECIPE, 0, "simian_army/faults/kubernetes/service_affinity.py"),
        (FAILURE_RECIPE, 2, "simian_army/features/resilience/failures/disconnect.py"),
    ],
)
def test_the_linter_is_content_with_the_files_in_the_guide(page: str, number: int, file: str) -> None:
    ruff = [Path(sys.executable).with_name("ruff"), "check", "--no-cache", "--stdin-filename", ROOT / file, "-"]
    checked = subprocess.run(ruff, input=recipe(page)[number], cwd=ROOT, capture_output=True, text=True, check=False)
    assert checked.returncode == 0, checked.stdout


def test_the_blackout_in_the_guide_for_contributors_works(monkeypatch: pytest.MonkeyPatch) -> None:
    days, _setting, _line, its_test = recipe(SCHEDULER_RECIPE)
    module = ModuleType("simian_army.scheduler.calendars.month_end")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    exec(days + its_test, vars(module))
    module.test_month_end_follows_the_length_of_the_month()


def test_the_fault_in_the_guide_for_contributors_works() -> None:
    fault, its_parameters = recipe(FAULT_RECIPE)
    there: dict[str, Any] = {"FaultCase": FaultCase}
    exec(fault, there)
    (cases,) = eval(f"{{{its_parameters}}}", there).values()
    suite = conformance(there["ServiceAffinity"], KubernetesWorld, *cases)
    result = unittest.TestResult()
    unittest.TestSuite(map(suite, ("test_docstring", "test_permissions", "test_restores", "test_effect"))).run(result)
    assert (result.testsRun, result.errors, result.failures) == (4, [], [])


def test_the_check_in_the_guide_for_contributors_works() -> None:
    (block,) = re.findall(r'^```python\n("""The weakness.*?)^```', read(CHECK_RECIPE), re.MULTILINE | re.DOTALL)
    there: dict[str, Any] = {}
    exec(block, there)
    results = [there["CHECK"].verdict(Startup([], 0, ready, [])).result for ready in (5, 121)]
    assert results == ["passed", "failed"]


@pytest.mark.slow
def test_the_failure_in_the_guide_for_contributors_works(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    mode, behaviour, failure, its_test = recipe(FAILURE_RECIPE)
    names: dict[str, Any] = {}
    exec(mode + its_test, names)
    monkeypatch.setattr(messages, "DISCONNECT", names["DISCONNECT"], raising=False)
    monkeypatch.setattr(proxy, "BEHAVIOURS", proxy.BEHAVIOURS | eval(f"{{{behaviour}}}", vars(proxy) | names))
    (tmp_path / "disconnect.py").write_text(failure)
    monkeypatch.setattr(failures, "__path__", [*failures.__path__, str(tmp_path)])
    all_failures.cache_clear()
    try:
        names["test_optional_cache_needs_a_fallback"]()
    finally:
        all_failures.cache_clear()
        sys.modules.pop(f"{failures.__name__}.disconnect", None)


@pytest.mark.registry
def test_the_table_of_experiments_has_every_failure() -> None:
    assert [row[0] for row in rows(read("docs/reference/weaknesses.md"), "experiment")] == list(all_failures())


def test_who_migrates_finds_every_fault() -> None:
    page = read("docs/getting-started/migrating.md")
    cells = [row.split(" | ")[1] for row in page.splitlines() if row.startswith("| ")]
    named = {word for cell in cells for word in re.findall(r"`([a-z]+(?:-[a-z]+)+)`", cell)}
    found = installed("fault")
    assert named <= found.keys() | {"fixed-percent", "random-max-percent", "kill-all"}
    on_kubernetes = {name for name, plugin in found.items() if plugin.options.platform == "kubernetes"}
    without_equivalent = {"exec", "job-suspend", "rollout-restart", "secret-fault", "service-outage", "test-pod"}
    packet_faults = {"outbound-blackhole", "packet-latency", "pod-blackhole"}
    assert on_kubernetes - named <= without_equivalent | packet_faults


def test_the_example_of_a_game_day_loads_and_its_tables_have_every_key_and_result(tmp_path: Path) -> None:
    page = read("docs/reference/game-days.md")
    (tmp_path / "day.yaml").write_text("""\
name: The shop survives the loss of a pod and of a node
steps:
  - {name: A pod is evicted, monkey: pods, target: shop/web, pause: 30s}
  - {fault: pod-evict, target: shop/checkout, expect: denied, pause: ask}
  - {fault: node-cordon, target: node node-c, hold: 2m, overlap: true}
  - {fault: pod-delete, target: shop/web, use: chaos, params: {grace: 5}, expect: any}
""")
    faults_known = {**KNOWN.faults, "pod-evict": KNOWN.faults["pod-delete"]}
    plan = load_gameday(tmp_path / "day.yaml", KnownNames(KNOWN.monkeys, faults_known))
    assert [step.expect for step in plan.steps] == ["injected", "refused", "injected", "any"]
    assert {row[0] for row in rows(page, "key")} == set(fields_of(StepSection))
    assert f"the default is {DEFAULT_HOLD.total_seconds() / 60:.0f}m" in page
    told = {row[0]: row[2].partition(";")[0] for row in rows(page, "`state`")}
    assert told == {
        state: word for state, word in RESULT_KINDS.items() if state not in ("", "inconclusive", "given up")
    }


def test_the_game_day_in_the_guide_loads(tmp_path: Path) -> None:
    text = re.findall(r"```yaml\n(.*?)```", read("docs/guides/game-days.md"), re.DOTALL)[0]
    (tmp_path / "day.yaml").write_text(text)
    faults_known = {**KNOWN.faults, "pod-evict": KNOWN.faults["pod-delete"]}
    plan = load_gameday(tmp_path / "day.yaml", KnownNames(KNOWN.monkeys, faults_known))
    assert [step.expect for step in plan.steps] == ["injected", "refused"]


@pytest.mark.registry
def test_the_table_of_results_has_each_with_its_exit_code() -> None:
    told = [(row[0], int(row[2])) for row in rows(read("docs/reference/results.md"), "result")]
    assert told == [*list(EXIT_CODES.items())[:3], *[("not tested", 0)] * 3, ("passed", 0)]


@pytest.mark.registry
def test_authors_of_plug_ins_find_every_attribute_and_entry_point_and_examples_that_work() -> None:
    page = read("docs/guides/plug-ins.md").partition("## A fault\n")[0]
    without_docstring = {name for name, member in vars(FaultKind).items() if name[0] != "_" and not member.__doc__}
    assert without_docstring <= set(re.findall(r"``(\w+)``", inspect.getdoc(FaultKind)))
    in_help = set(re.findall(r"^- ``(\w+)``:", inspect.getdoc(FaultOptions), re.MULTILINE))
    assert set(FaultOptions.__struct_fields__) - vars(FaultKind).keys() == in_help - vars(FaultKind).keys()
    assert {*re.findall(r"simian_army\.\w+s\b", page)} >= {*KINDS.values()}

    assert f"{GuardOptions.__module__}.GuardOptions" in page
    assert {*re.findall(r"^- ``(\w+)``:", inspect.getdoc(GuardOptions), re.MULTILINE)} >= {*FLAGS}

    code, _rule, monkey = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    there: dict[str, Any] = {}
    exec(code + monkey, there)
    old = replace(pod("old"), created=datetime(2025, 1, 1, tzinfo=UTC))
    new = replace(pod("new"), created=datetime(2026, 1, 1, tzinfo=UTC))
    assert [fault.target for fault in there["Oldest"]().propose([new, old], Random(0))] == [old, new]
    guard: Guard = there["PayDay"]()
    days = {day: guard(scene(now=datetime(2026, 3, day, 12, tzinfo=UTC))).allowed for day in (24, 25, 26)}
    assert days == {24: True, 25: False, 26: True}
