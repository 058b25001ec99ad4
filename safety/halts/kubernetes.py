"""Halt faults with Kubernetes annotations, which can be set with kubectl.

Annotate the agent's ConfigMap to halt the whole fleet, or annotate a namespace to halt only that namespace.
"""

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, ClassVar

from simian_army.core.model.entities import Halt
from simian_army.core.util.errors import Forbidden, Refused
from simian_army.core.util.printed_commands import kubectl, simian
from simian_army.core.util.values import Value, replace

if TYPE_CHECKING:
    from simian_army.platforms.kubernetes.records.halts import HaltAnnotations


class ConfigMapSource(Value):
    """Halts the fleet while the ConfigMap has the annotation ``simian-army/halt``, with any value.

    ``every`` is the poll interval in seconds.
    """

    port: HaltAnnotations
    namespace: str
    configmap: str
    name: ClassVar[str] = "configmap"
    platform: ClassVar[str] = ""
    every: ClassVar[float] = 2.0  # each poll is an API request

    @property
    def where(self) -> str:
        return f"the annotation simian-army/halt on configmap {self.namespace}/{self.configmap}"

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        del scopes
        halt = self.port.on_configmap(self.namespace, self.configmap)
        if halt is None:
            return {}
        advice = f"run `{simian('resume --reason TEXT')}` or `{self.command('')}` to lift the halt"
        return {"": replace(halt, source=self.name, ends=advice)}

    def clear(self, halt: Halt, reason: str) -> None:
        del reason
        self.port.clear(self.namespace, self.configmap, halt)

    def command(self, scope: str) -> str:
        del scope
        return kubectl("-n {} annotate configmap {} simian-army/halt-", self.namespace, self.configmap)


class FleetHaltSource(ConfigMapSource):
    """A fleet's halt ConfigMap, as seen by a test that has no configuration and belongs to no fleet.

    Most such users may not read the ConfigMap, so a missing permission does not count as a halt. Other errors do.
    """

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        try:
            halts = super().read(scopes)
        except Forbidden:
            return {}
        return {scope: replace(halt, ends="ask the fleet's operators to lift it") for scope, halt in halts.items()}


class NamespaceSource(Value):
    """A halt source that reads the ``simian-army/halt`` annotation on namespaces.

    While a namespace has this annotation, with any value, no fault may affect it. ``every`` is the poll interval in
    seconds.
    """

    port: HaltAnnotations
    platform: str
    name: ClassVar[str] = "namespaces"
    where: ClassVar[str] = "the annotation simian-army/halt on namespaces"
    every: ClassVar[float] = 2.0  # each poll is an API request

    def read(self, scopes: Collection[str] | None) -> Mapping[str, Halt]:
        halts = self.port.on_namespaces(scopes)
        return {scope: self._complete(scope, halt) for scope, halt in halts.items()}

    def clear(self, halt: Halt, reason: str) -> None:
        del reason
        raise Refused(
            f"namespace {halt.scope} is halted by an annotation; ask the namespace's owners to remove the annotation"
        )

    def command(self, scope: str) -> str:
        return kubectl("annotate namespace {} simian-army/halt-", scope)

    def _complete(self, scope: str, halt: Halt) -> Halt:
        return replace(halt, source=self.name, scope=scope, ends=f"run `{self.command(scope)}` to lift the halt")
