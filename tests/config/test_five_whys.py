"""An analysis file has one to five causes, each with a remedy and an owner."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simian_army.config.five_whys import LEVELS, load_analysis, written
from simian_army.core.util.errors import ConfigError

WHY = "  - {why: a, remedy: b, owner: c}\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"whys:\n{WHY * (LEVELS + 1)}", "whys.yaml:1 whys: must list between 1 and 5 causes, not 6"),
        (
            "whys:\n  - {why: a, remedy: '  ', owner: c}\n",
            "whys.yaml:2 whys[0].remedy: must be at least 1 character long",
        ),
        (f"run: xyz\nwhys:\n{WHY}", "whys.yaml:1 run: the file is for run xyz, not run abc"),
        ("[]", "the file must contain a YAML mapping"),
        ("", "the file is empty; run `simian analyse RUN --template` to print a template"),
    ],
)
def test_each_mistake_has_its_line(tmp_path: Path, text: str, expected: str) -> None:
    file = tmp_path / "whys.yaml"
    file.write_text(text)
    with pytest.raises(ConfigError) as caught:
        load_analysis(file, "abc")
    assert expected in str(caught.value)


@pytest.mark.slow
@given(st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=80).map("a{}b".format))
def test_a_written_analysis_is_read_as_it_was(tmp_path_factory: pytest.TempPathFactory, text: str) -> None:
    file = tmp_path_factory.mktemp("whys") / "whys.yaml"
    file.write_text(written("abcdefghij", [(text, "a remedy", "an owner")]), encoding="utf-8")
    (why,) = load_analysis(file, "abcdefghij")
    assert (why.why, why.remedy, why.owner) == (text, "a remedy", "an owner")
