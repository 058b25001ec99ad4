"""The resilience monkey, and the exemptions that accept the weaknesses it finds."""

from simian_army.monkeys.resilience.monkey import ResilienceMonkey

__all__ = ["ResilienceMonkey"]
