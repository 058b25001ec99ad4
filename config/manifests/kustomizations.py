"""Detect patches and other changes in kustomization files. Their effect is unknown unless kustomize is run."""

from collections.abc import Iterator, Sequence
from os.path import normpath
from pathlib import Path
from shlex import quote
from typing import Any

import yaml

from simian_army.config.manifests.loader import read_documents
from simian_army.core.util.text import decode, join_first
from simian_army.core.util.values import Value

NAMES = ("kustomization.yaml", "kustomization.yml")
PATCHES = ("patches", "patchesStrategicMerge", "patchesJson6902")
FIELDS = (*PATCHES, "components", "replicas", "replacements", "transformers")
"""The kustomization fields that modify objects. A file listed in one of them is not a complete manifest."""

NAMED = 4
"""The maximum number of directories to list in a message. The rest are shown as a count."""


class Changes(Value):
    """A summary of the changes that kustomize would make to the manifests.

    These changes cannot be checked without running kustomize.

    - ``patches``: the paths of the patch files. These are not complete manifests, so the check skips them.
    - ``sentence``: a message that explains how to run kustomize and check its output.
    """

    patches: frozenset[str] = frozenset()
    sentence: str = ""


def find_changes(files: Sequence[str]) -> Changes:
    """Find the changes, such as patches, that the kustomizations among ``files`` would apply.

    The result has the paths of the patch files and, if there are changes, a phrase that tells the user how to check
    them.
    """
    patches: set[str] = set()
    folders_to_build: list[str] = []
    kustomizations = [Path(file) for file in files if Path(file).name in NAMES]
    for file in kustomizations:
        content = _read(file)
        changes = list(_changes(content))
        patches.update(normpath(file.parent / path) for path in changes if path)
        if changes and content.get("kind") != "Component":  # a Component cannot be built on its own
            folders_to_build.append(str(file.parent))
    if not folders_to_build:
        return Changes(frozenset(patches))

    folder = quote(folders_to_build[0]) if len(folders_to_build) == 1 else "FOLDER"
    command = f"to check them, run `kubectl kustomize {folder} | simian conform -f -`"
    sentence = f"the changes that kustomize would apply in {join_first(folders_to_build, NAMED)}; {command}"
    return Changes(frozenset(patches), sentence)


def _read(file: Path) -> dict[str, Any]:
    try:
        [(_, content)] = read_documents(decode(file.read_bytes()))
    except OSError, ValueError, yaml.YAMLError:
        return {}  # reported when the file is read as a manifest
    return content if isinstance(content, dict) else {}


def _changes(content: dict[str, Any]) -> Iterator[str]:
    """Yield one file path for each patch or other change in a kustomization.

    A change that is written inline has no file, so its path is an empty string.
    """
    for field in FIELDS:
        entries = content.get(field)
        if not isinstance(entries, list):
            continue
        for entry in entries:
            path = entry.get("path") if isinstance(entry, dict) else entry
            if isinstance(path, str) and "\n" not in path:  # a string with several lines is an inline patch
                yield path
            else:
                yield ""
