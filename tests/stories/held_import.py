"""Delay the import of the official Kubernetes client, in a process that has not imported it yet."""

import sys
from collections.abc import Callable
from importlib.machinery import PathFinder


def hold_import(wait: Callable[[], object]) -> None:
    """Call ``wait`` when a thread starts to load the package. That thread holds the package's import lock meanwhile."""

    def create_module(_spec):
        wait()

    class Finder:
        def find_spec(self, name, path, target=None):
            if name != "kubernetes":
                return None
            spec = PathFinder.find_spec(name)
            spec.loader.create_module = create_module
            return spec

    sys.meta_path.insert(0, Finder())
