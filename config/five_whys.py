"""Read and write "five whys" analysis files: up to five causes of a failed run, each with a fix and an owner."""

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Annotated

from simian_army.config.mistakes import line_of, read_model
from simian_army.config.model import AfterValidator, Field, Section, field_validator
from simian_army.config.yaml_text import read_input
from simian_army.core.util.errors import ConfigError, Mistake
from simian_army.core.util.printed_commands import simian

LEVELS = 5
"""The maximum number of causes in a "five whys" root cause analysis."""

HOW_TO_WRITE = "run `simian analyse RUN --template` to print a template"
Text = Annotated[str, AfterValidator(str.strip), Field(min_length=1, max_length=2000)]
HEAD = """\
# The five whys of run {name}: why it failed, why that happened, and so on. List at most {most} causes.
# Keep it blameless. For each cause, give a remedy that prevents a recurrence, and an owner for that remedy.
# Save this as {file}, fill it in, and then run: {command}
run: {run}
whys:
"""


class Why(Section):
    """One cause of a failed run, with its fix and the person responsible for that fix."""

    why: Text
    remedy: Text
    owner: Text


class Analysis(Section):
    """A "five whys" root cause analysis of a failed run, as read from a YAML file.

    ``run`` is the ID of the failed run. If the file omits it, the analysis can be submitted for any run.
    """

    run: str = ""
    whys: tuple[Why, ...]

    @field_validator("whys")
    @classmethod
    def _check_count(cls, value: tuple[Why, ...]) -> tuple[Why, ...]:
        if not 1 <= len(value) <= LEVELS:
            raise ValueError(f"must list between 1 and {LEVELS} causes, not {len(value)}")
        return value


def load_analysis(path: Path, run: str) -> tuple[Why, ...]:
    """Read the causes of a failed run from an analysis file.

    Raises:
        ConfigError: the file is invalid. The message lists every error.
    """
    analysis, lines, _ = read_model(read_input(path, HOW_TO_WRITE), Analysis, HOW_TO_WRITE)
    if analysis.run not in ("", run):
        other = f"the file is for run {analysis.run}, not run {run}"
        hint = "change the `run` key in the file, or pass the matching run ID on the command line"
        raise ConfigError([Mistake(str(path), line_of(lines, "run"), "run", other, hint)])
    return analysis.whys


def written(run: str, whys: Iterable[Sequence[str]], target: str = "") -> str:
    """Render a run's "five whys" analysis as YAML. Each item of ``whys`` is a (cause, remedy, owner) tuple."""
    name = run or "RUN"
    file = f"analysis-{name}.yaml"
    command = file_command(name, file, target)
    head = HEAD.format(run=_quoted(run), name=name, most=LEVELS, file=file, command=command)
    return head + "".join(
        f"  - why: {_quoted(why)}\n    remedy: {_quoted(remedy)}\n    owner: {_quoted(owner)}\n"
        for why, remedy, owner in whys
    )


def file_command(run: str, file: str, target: str) -> str:
    """Return the command that records the analysis in a file, for a whole run or only for the ``target``."""
    if target:
        return simian("analyse {} --target {} --file {}", run, target, file)
    return simian("analyse {} --file {}", run, file)


def _quoted(text: str) -> str:
    """Quote text for YAML."""
    escaped = "".join(map(_escaped, text))
    return f'"{escaped}"'


def _escaped(character: str) -> str:
    """Return a character as it is written in a double-quoted YAML string."""
    if character in '"\\':
        return f"\\{character}"
    if character.isprintable():
        return character
    return f"\\U{ord(character):08x}"
