"""Loading configuration files however they were saved, and reporting each error with its line number."""

from functools import wraps
from pathlib import Path
from typing import Any

import pytest
import yaml

from simian_army.config.load import load, load_for_revert, load_monkeys
from simian_army.config.plugin_checks import check_use, fault_names, monkey_of
from simian_army.core.util.errors import ConfigError
from simian_army.monkeys.chaos import ChaosMonkey
from tests.config.samples import KEY, MINIMAL, load_text


def mistakes(folder: Path, text: str) -> list[str]:
    with pytest.raises(ConfigError) as caught:
        load_text(folder, text)
    return [str(mistake).removeprefix(f"{folder}/") for mistake in caught.value.mistakes]


def test_all_mistakes_are_reported_at_once_with_their_lines(tmp_path: Path) -> None:
    text = "leeshed: true\n" + MINIMAL.replace("cluster_uid", "cluster_id").replace("every: 2h", "every: soon")
    assert [line.partition(": ")[0] for line in mistakes(tmp_path, text)] == [
        "simian.yaml:1 leeshed",
        "simian.yaml:5 platforms.kubernetes.cluster_id",
        "simian.yaml:7 monkeys[0].schedule.every",
    ]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("context: shop-eu, ", "", "specify exactly one cluster"),
        ("context: shop-eu", "context: shop-eu, context: shop-us", "duplicate key"),
        (
            "  kubernetes: {",
            "  toxiproxy: {embedded: true}\n  kubernetes: {",
            "embedded and real platforms cannot be mixed",
        ),
        (
            "monkeys:",
            "monkeys:\n  - {name: a, use: latency, on: toxiproxy, schedule: {every: 2h}}",
            "platforms.toxiproxy",
        ),
        (
            "monkeys:",
            "safety:\n  min_age: 1h\n  probes:\n  - {cloudwatch: a}\nmonkeys:",
            "simian.yaml:8 safety.probes[0].cloudwatch: the aws platform is not configured; add platforms.aws",
        ),
        ("fleet: shop-eu", 'fleet: a\n"b\\nc": d', "simian.yaml:2: a key contains a non-printable character"),
    ],
)
def test_parts_that_do_not_fit_together_are_mistakes(tmp_path: Path, old: str, new: str, expected: str) -> None:
    found = mistakes(tmp_path, MINIMAL.replace(old, new, 1))
    assert any(expected in line for line in found), found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", "empty"),
        ("- 1", "a YAML mapping"),
        ("a: &x 1\nb: *x", "aliases"),
        ("a: " + "x" * (1 << 20), "1024 KiB"),
        ("a: [" + "1," * 50_000 + "]", "more than 50000 keys and values"),
        ("a: 1\nb: c\x1bd", "simian.yaml:2: invalid YAML: the file contains the control character 0x1b"),
        ("a:\n\tb: 1", "found character '\\t' that cannot start any token; use spaces, not tabs"),
        ("a:\n  - b: 1\n    c:d\n    e: 1", "with a space after the colon"),
        ("[simian]\nfleet = shop", "write keys and values as KEY: VALUE"),
        ("```yaml\nfleet: shop\n```", "remove the Markdown code fence"),
        ("a: [b,\n  c\nd: 1", "simian.yaml:3: invalid YAML: expected ',' or ']', but got ':'; add a comma, or close the bracket opened on line 1"),
        ("a:\xa0b\nc: 1", "this line or the previous one contains an invisible character; retype both lines"),
        ("a:\n\xa0\xa0b: 1", "a key contains a non-printable character; remove the character"),
        ("fleet: {{ .Values.fleet }}", "a key must be a plain string; quote strings that begin with { or ["),
        ("a: 1\nb: [!shop-*, c]", "tags (!name) are not supported; put a string in quotes if it begins with one of these characters: * & ! % @ `"),
        ("a: 1\nb: 'c\nd: 1\n", "simian.yaml:2: invalid YAML: found unexpected end of stream; add the missing closing quote"),
    ],
)  # fmt: skip
def test_a_file_that_is_no_configuration_is_refused(tmp_path: Path, text: str, expected: str) -> None:
    (line,) = mistakes(tmp_path, text)
    assert expected in line
    assert "\n" not in line


def test_secrets_may_come_from_files_and_the_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "fleet.key").write_text(KEY + "\n")
    monkeypatch.setenv("SIMIAN_TEST_LEDGER", "sqlite:///secret-name.db")
    text = MINIMAL.replace(f"key: {KEY}", "key: ${file:fleet.key}\nledger: ${env:SIMIAN_TEST_LEDGER}")
    config = load_text(tmp_path, text)
    assert config.settings.key.get_secret_value() == KEY
    assert config.settings.ledger.get_secret_value() == "sqlite:///secret-name.db"
    assert KEY not in repr(config) and "secret-name" not in repr(config)
    assert mistakes(tmp_path, text.replace("fleet.key", "nowhere"))[0].startswith("simian.yaml:2 key: ${file:nowhere}")
    (tmp_path / "fleet.key").write_bytes(b"\xff\xff")
    assert mistakes(tmp_path, text) == ["simian.yaml:2 key: ${file:fleet.key} is not UTF-8 text; check the path"]


def test_a_secret_may_end_with_a_line_feed_and_a_key_is_what_it_was(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SIMIAN_TEST_TOKEN", "token-0123456789\n")
    monkeypatch.setenv("SIMIAN_TEST_KEY", f"{KEY}\n")
    text = MINIMAL.replace(f"key: {KEY}", "key: ${env:SIMIAN_TEST_KEY}\nobserve: {token: '${env:SIMIAN_TEST_TOKEN}'}")
    settings = load_text(tmp_path, text).settings
    assert settings.observe.token.get_secret_value() == "token-0123456789"
    assert settings.key.get_secret_value() == f"{KEY}\n", "marks and ledgers were signed with it"


def test_files_are_read_as_windows_saves_them(tmp_path: Path) -> None:
    file = tmp_path / "simian.yaml"
    (tmp_path / "key").write_bytes(f"{KEY}\r\n".encode("utf-16"))
    file.write_bytes(MINIMAL.replace(KEY, "${file:key}").replace("\n", "\r\n").encode("utf-16"))
    assert load(file).settings.key.get_secret_value() == KEY
    file.write_bytes("a: 1\nfleet: caf\xe9\n".encode("latin-1"))
    with pytest.raises(ConfigError, match="simian.yaml:2: not UTF-8 text; save the file as UTF-8"):
        load(file)


def test_no_mistake_shows_the_fleet_key(tmp_path: Path) -> None:
    (line,) = mistakes(tmp_path, f'"": 1\n{MINIMAL}')
    assert line.startswith("simian.yaml:1: unknown key; available: fleet, ") and KEY not in line


def test_dry_run_is_the_default(tmp_path: Path) -> None:
    assert load_text(tmp_path, MINIMAL).settings.dry_run


@pytest.mark.parametrize(
    ("text", "key", "successor"),
    [
        (f"leashed: true\ndry_run: false\n{MINIMAL}", "leashed", "dry_run"),
        (MINIMAL.replace("use: chaos", "leashed: true, use: chaos"), "monkeys[0].leashed", "dry_run"),
        (f"undertaker: {{namespace: records}}\n{MINIMAL}", "undertaker", "watchdog"),
    ],
    ids=["fleet", "monkey", "watchdog"],
)
def test_renamed_key_is_refused_with_its_successor(tmp_path: Path, text: str, key: str, successor: str) -> None:
    (line,) = mistakes(tmp_path, text)
    assert f" {key}: unknown key; rename it to {successor}" in line


@pytest.mark.parametrize(
    ("old", "new", "monkeys", "wrong"),
    [
        ("use: chaos", "use: gone", 0, ["monkeys[0]"]),
        ("[sat, sun]", "[sat, son]", 1, ["safety.blackouts[0].weekdays"]),
        ("name: pods", "select: {labels: '${env:NOT_SET}'}, name: pods", 0, ["monkeys[0].select.labels"]),
        ("monkeys:\n", "monkeys: 7\nmankeys:\n", 0, ["monkeys", "mankeys"]),
    ],
)
def test_to_revert_faults_mistakes_in_monkeys_and_guards_are_left_out(
    tmp_path: Path, old: str, new: str, monkeys: int, wrong: list[str]
) -> None:
    file = tmp_path / "simian.yaml"
    blackouts = "safety: {blackouts: [{weekdays: [sat, sun], monkeys: [pods]}]}\n"
    file.write_text(MINIMAL.replace("monkeys:\n", f"{blackouts}monkeys:\n").replace(old, new, 1))
    config, found = load_for_revert(file, check_use)
    assert (len(config.settings.monkeys), [mistake.path for mistake in found]) == (monkeys, wrong)
    file.write_text(f"{MINIMAL}halt: {{fil: x}}\n")  # a revert needs this section
    with pytest.raises(ConfigError, match=r"simian.yaml:"):
        load_for_revert(file, check_use)


WITH_SECRETS = f"""\
fleet: shop-eu
key: ${{file:not-there}}
platforms:
  kubernetes: {{context: shop-eu}}
  toxiproxy: {{endpoints: ["${{env:NOT_SET}}"]}}
notices: [{{use: apprise, on: [announced], with: {{urls: ["${{env:NOT_SET}}"]}}}}]
monkeys:
  - {{name: secret, use: chaos, on: kubernetes, schedule: {{every: 2h}}, with: {{fault: "${{env:NOT_SET}}"}}}}
{MINIMAL.splitlines()[-1].replace("use:", "announce: 15m, use:")}
"""


def test_the_monkeys_can_be_read_without_secrets(tmp_path: Path) -> None:
    file = tmp_path / "simian.yaml"
    file.write_text(WITH_SECRETS)
    assert [monkey.name for monkey in load_monkeys(file, check_use)] == ["pods"]
    file.write_text(WITH_SECRETS.replace("pod-evict", "pod-evicted").replace("fleet:", "flet:"))
    with pytest.raises(ConfigError) as caught:
        load_monkeys(file, check_use)
    assert [(mistake.line, mistake.path) for mistake in caught.value.mistakes] == [
        (1, "flet"),
        (9, "monkeys[1].with.fault"),
    ]


def test_a_missing_secret_is_one_mistake(tmp_path: Path) -> None:
    keys = ["key", "platforms.toxiproxy.endpoints[0]", "notices[0].with.urls[0]", "monkeys[0].with.fault"]
    with pytest.raises(ConfigError) as caught:
        load_text(tmp_path, WITH_SECRETS)
    assert [mistake.path for mistake in caught.value.mistakes] == keys


def test_a_file_that_pyyaml_has_written_again_means_the_same(tmp_path: Path) -> None:
    text = f"{MINIMAL}notices:\n  - {{use: apprise, on: [stuck], with: {{urls: ['json://127.0.0.1']}}}}\n"
    again = yaml.safe_dump(yaml.safe_load(text))
    assert "true: kubernetes" in again
    assert load_text(tmp_path, again).settings == load_text(tmp_path, text).settings


def test_a_monkey_is_created_once_and_used_as_it_was_checked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    created = list[object]()
    create = ChaosMonkey.__init__

    @wraps(create)
    def count(monkey: ChaosMonkey, **arguments: Any) -> None:
        created.append(monkey)
        create(monkey, **arguments)

    monkeypatch.setattr(ChaosMonkey, "__init__", count)
    (entry,) = load_text(tmp_path, MINIMAL).settings.monkeys
    assert fault_names(entry) == ("pod-evict",)
    assert created == [monkey_of(entry)]


AWS = "platforms:\n  aws: {regions: [%s], accounts: ['%s']}\n"


@pytest.mark.parametrize(
    ("old", "new", "key"),
    [
        ("context: shop-eu", "context: shop-eu, namespaces: ['BLANK*']", "platforms.kubernetes.namespaces[0]"),
        ("platforms:\n", AWS % ("'eu-west-1BLANK'", "123456789012"), "platforms.aws.regions[0]"),
        ("platforms:\n", AWS % ("eu-west-1", "123456789012BLANK"), "platforms.aws.accounts[0]"),
        ("monkeys:\n", "safety: {protected: ['payBLANK']}\nmonkeys:\n", "safety.protected[0]"),
    ],
)
def test_blank_reference_in_a_scope_stops_everything_but_reverts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, old: str, new: str, key: str
) -> None:
    monkeypatch.setenv("TEAM", "")
    (tmp_path / "team").write_text("\n")
    file = tmp_path / "simian.yaml"
    file.write_text(MINIMAL.replace(old, new.replace("BLANK", "")))
    expected = load(file).settings
    file.write_text(MINIMAL.replace(old, new.replace("BLANK", "${env:TEAM}${file:team}")))

    with pytest.raises(ConfigError) as caught:
        load(file)
    loaded, warnings = load_for_revert(file)

    assert [mistake.path for mistake in caught.value.mistakes] == [key, key]
    assert [mistake.path for mistake in warnings] == [key, key]
    assert loaded.with_new_secrets().settings.model_dump() == expected.model_dump()
