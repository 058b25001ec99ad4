"""The base class of the extensions, which gives each one its fault and the engine."""

from simian_army.core.events.event import HeldFault
from simian_army.engine.context import EngineContext
from simian_army.engine.extension import Extension
from simian_army.engine.hold import FaultHolder
from simian_army.engine.open_fault import OpenFault


class Attached(Extension):
    """An extension of one active fault."""

    holder: FaultHolder
    open_fault: OpenFault

    @property
    def context(self) -> EngineContext:
        """The engine's clock, ledger and other dependencies."""
        return self.holder.context

    @property
    def held(self) -> HeldFault:
        """The fault."""
        return self.open_fault.held
