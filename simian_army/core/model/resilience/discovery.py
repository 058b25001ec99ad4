"""Where a resilience test found a dependency or a URL path."""

from typing import Literal

from simian_army.core.util.values import Value

_PHRASES = {
    "option": "the option {}",
    "annotation": "the annotation {}",
    "environment": "the variable {}",
    "argument": "the arguments of container {}",
    "configmap": "ConfigMap {}",
    "connection": "a connection to {}",
    "compose": "the Compose setting {}",
    "probe": "the {}",
    "default": "the default",
}


class Source(Value):
    """The place in which a dependency or a path was found.

    ``kind`` is ``option``, ``annotation``, ``environment``, ``argument``, ``configmap``, ``connection``, ``probe`` or,
    for the path ``/``, ``default``. ``name`` is the option, annotation, variable, container, ConfigMap or probe, or the
    address to which the test pod connected. For the kind ``compose``, it is a setting such as ``depends_on``.
    """

    kind: str
    name: str = ""

    def __str__(self) -> str:
        return _PHRASES.get(self.kind, "{}").format(self.name)

    @property
    def is_named(self) -> bool:
        """True if a user asked for the test, with an option or an annotation."""
        return self.kind in ("option", "annotation")

    @property
    def is_in_manifest(self) -> bool:
        """True if planning a test finds the same reference again, for as long as the workload has it."""
        return self.kind in ("annotation", "environment", "argument", "configmap")


class RequestPath(Value):
    """A URL path for the tests to request, and where it came from."""

    path: str
    source: Source


type Need = Literal["", "optional", "required"]
"""How the owner has declared a dependency, if at all."""
