"""Read the Kubernetes objects in YAML and JSON files, each with the line where it starts."""

import sys
from collections.abc import Iterator, Sequence
from os.path import normpath
from pathlib import Path
from typing import Any

import yaml

from simian_army.config.manifests.kustomizations import Changes, find_changes
from simian_army.config.manifests.loader import Items, LocatedMapping, TooLargeError, line_of, read_documents
from simian_army.config.yaml_text import paste_hint
from simian_army.core.util.errors import ConfigError, Mistake, UsageError
from simian_army.core.util.text import decode
from simian_army.core.util.values import Value
from simian_army.platforms.kubernetes.manifests.api_schema import LIST, FieldMistake, find_mistakes

ENDINGS = (".yaml", ".yml", ".json")
STDIN = "-"
LARGEST = 32 << 20
"""The maximum size of a manifest file, in bytes.

PyYAML's C parser takes a few seconds to read a file this large.
"""

TEMPLATE_HINT = (
    "this looks like a template: render it first, for example with `helm template CHART | simian conform -f -`"
)
PATCH_HINT = "if this file is a patch, check the rendered output: `kubectl kustomize FOLDER | simian conform -f -`"
PARTS_OF_WORKLOADS = ("spec", "spec.selector", "spec.template")
"""The fields that every workload manifest must have.

A file that lacks one may be a kustomize patch, so the error message points out that possibility.
"""


class Manifest(Value):
    """A Kubernetes object read from a manifest file, with the file name and the line on which the object starts."""

    file: str
    line: int
    content: dict[str, Any]

    def line_of(self, path: str) -> int:
        """Return the line number of a field, such as ``spec.template.spec.containers[0].readinessProbe``.

        If the field is missing, return the line number of its nearest existing parent.
        """
        return line_of(self.content, path, self.line)


class Manifests(Value):
    """The Kubernetes objects read from manifest files, along with any errors.

    ``gaps`` holds messages about input that could not be checked, such as kustomize patches. Each message tells the
    user which command to run instead.
    """

    objects: Sequence[Manifest]
    mistakes: Sequence[Mistake]
    gaps: Sequence[str] = ()


def read_manifests(paths: Sequence[str]) -> Manifests:
    """Read the manifests at each path: a file, a directory of YAML and JSON files, or ``-`` for standard input.

    A Kubernetes List is replaced by its items.

    Raises:
        UsageError: a path does not exist, or a directory contains no manifests.
    """
    objects: list[Manifest] = []
    mistakes: list[Mistake] = []
    gaps: list[str] = []
    for path in paths:
        files = _files(path)
        count_before = len(objects) + len(mistakes)
        changes = Changes() if path in files else find_changes(files)  # only a directory is searched for patches
        for file in files:
            if normpath(file) not in changes.patches:  # a patch is not a complete manifest
                _read_file(file, objects, mistakes)
        is_empty = len(objects) + len(mistakes) == count_before
        if is_empty:  # checking nothing must not look like a clean result
            mistakes.append(Mistake(path, 0, "", "no Kubernetes objects found", _hint_if_empty(path, changes)))
        elif changes.sentence:  # report that kustomize's changes were not checked
            gaps.append(changes.sentence)
    return Manifests(objects, mistakes, gaps)


def _hint_if_empty(path: str, changes: Changes) -> str:
    if changes.sentence:
        return f"this check does not cover {changes.sentence}"
    if path == STDIN:
        return "check that the previous command in the pipeline succeeded"
    return ""


def _files(path: str) -> Sequence[str]:
    place = Path(path)
    if path == STDIN or place.is_file():
        return (path,)
    if not place.is_dir():
        raise UsageError(f"{path}: no such file or directory")
    files = sorted(str(file) for file in place.rglob("*") if file.suffix.lower() in ENDINGS and file.is_file())
    if not files:
        raise UsageError(f"{path}: the directory contains no manifest files ({', '.join(ENDINGS)})")
    return files


def _read_file(file: str, objects: list[Manifest], mistakes: list[Mistake]) -> None:
    """Append a file's valid objects to ``objects``, and its errors to ``mistakes``."""
    try:
        for manifest in _read(file):
            field_mistakes = [_field_mistake(manifest, wrong) for wrong in find_mistakes(manifest.content)]
            mistakes += field_mistakes
            has_kind = isinstance(manifest.content.get("kind"), str)  # a chart's values file has none
            if has_kind and not field_mistakes:
                objects.append(manifest)
    except ConfigError as error:
        mistakes += error.mistakes


def _field_mistake(manifest: Manifest, wrong: FieldMistake) -> Mistake:
    hint = wrong.suggestion
    if "{{" in str(wrong.value):
        hint = TEMPLATE_HINT
    elif wrong.path in PARTS_OF_WORKLOADS and not hint:
        hint = PATCH_HINT
    return Mistake(manifest.file, manifest.line_of(wrong.path), wrong.path, wrong.message, hint)


def _read(file: str) -> Iterator[Manifest]:
    text = _text(file)
    try:
        for line, content in read_documents(text):
            yield from _objects(file, line, content)
    except yaml.YAMLError as error:
        raise _mistake(file, *_explain(text, error)) from error


def _text(file: str) -> str:
    try:
        with sys.stdin.buffer if file == STDIN else Path(file).open("rb") as source:
            content = source.read(LARGEST + 1)
    except OSError as error:
        raise _mistake(file, 0, f"the file cannot be read: {error.strerror}") from error
    if len(content) > LARGEST:
        raise _mistake(file, 0, f"the file is larger than {LARGEST >> 20} MiB", "split it into smaller files")
    try:
        return decode(content)
    except UnicodeDecodeError as error:
        raise _mistake(file, 0, "the file is not UTF-8 text") from error


def _objects(file: str, line: int, content: Any) -> Iterator[Manifest]:
    """Yield the object in a document or, if it is a Kubernetes List, each of its items."""
    if not isinstance(content, dict):
        return
    kind = content.get("kind")
    items = content.get("items")
    if not isinstance(kind, str) or not kind.endswith(LIST) or items is None:
        yield Manifest(file, line, content)
        return
    if not isinstance(items, Items):
        raise _mistake(file, line_of(content, "items", line), "the `items` field of a List must be a list of objects")
    for item_line, item in zip(items.lines, items, strict=True):
        # a typed list such as DeploymentList sets the kind for all of its items
        if isinstance(item, LocatedMapping) and kind != LIST:
            item.setdefault("apiVersion", content.get("apiVersion"))
            item.setdefault("kind", kind.removesuffix(LIST))
        yield from _objects(file, item_line, item)


def _explain(text: str, error: yaml.YAMLError) -> tuple[int, str, str]:
    """Return a YAML error's line number, description and suggested fix."""
    mark = getattr(error, "problem_mark", None) or getattr(error, "context_mark", None)
    problem = getattr(error, "problem", None) or str(error).splitlines()[0]
    line = mark.line + 1 if mark else 0
    if isinstance(error, TooLargeError):
        return line, problem, "check that this is a manifest, and split it or remove its aliases"
    hint = paste_hint(text, line) or (TEMPLATE_HINT if "{{" in text else "")
    return line, f"invalid YAML: {problem}", hint


def _mistake(file: str, line: int, message: str, hint: str = "") -> ConfigError:
    return ConfigError([Mistake(file, line, "", message, hint)])
