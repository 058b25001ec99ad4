"""Confine a search to the namespace of a named target, so that its cost does not depend on the cluster's size."""

from __future__ import annotations

from simian_army.core.namespaced_names import NAMESPACE, confining_namespace
from simian_army.core.patterns import Scopes
from simian_army.core.protocols import ConfiguredMonkey
from simian_army.core.targets import SHORT_KINDS
from simian_army.core.values import replace
from simian_army.engine.context import CheckContext
from simian_army.platforms.kubernetes.kinds import KINDS, PLATFORM


def likely_namespace(name: str) -> str:
    """Return the namespace that a name such as ``shop/web`` starts with; empty if it has none.

    The prefix may also be a kind, so search everywhere if the name is not found in that namespace.
    """
    prefix, slash, _ = name.rpartition(" ")[2].partition("/")
    namespace = confining_namespace(name) or (prefix if slash and prefix not in (*KINDS, *SHORT_KINDS) else "")
    return namespace if NAMESPACE.fullmatch(namespace) else ""


def confine_search(context: CheckContext, monkey: ConfiguredMonkey, namespace: str) -> ConfiguredMonkey:
    """Return a monkey that searches only this Kubernetes namespace, if one is given.

    A fault that affects callers can reach the namespace from any other, so its targets are searched everywhere.
    """
    is_local = not any(context.kinds.options[kind].affects_callers for kind in monkey.plugin.needs.faults)
    if not (namespace and is_local and monkey.platform.name == PLATFORM):
        return monkey
    covering = (each for each in monkey.selectors if namespace in Scopes((each.scopes,)))
    return replace(monkey, selectors=tuple(replace(each, scopes=(namespace,)) for each in covering))
