"""Confine a search to the namespace of a named target, so that its cost does not depend on the cluster's size."""

from contextlib import suppress

from simian_army.core.model.entities import Target
from simian_army.core.model.namespaced_names import NAMESPACE, confining_namespace
from simian_army.core.model.targets import SHORT_KINDS, is_called
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import PlatformError
from simian_army.core.util.patterns import Scopes
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import KINDS, PLATFORM


def likely_namespace(name: str) -> str:
    """Return the namespace that a name such as ``shop/web`` starts with; empty if it has none.

    The prefix may also be a kind, so search everywhere if the name is not found in that namespace.
    """
    prefix, slash, _ = name.rpartition(" ")[2].partition("/")
    namespace = confining_namespace(name) or (prefix if slash and prefix not in (*KINDS, *SHORT_KINDS) else "")
    return namespace if NAMESPACE.fullmatch(namespace) else ""


def confine_search(monkey: ConfiguredMonkey, namespace: str) -> ConfiguredMonkey:
    """Return a monkey that searches only this Kubernetes namespace, if one is given."""
    if not namespace or monkey.platform.name != PLATFORM:
        return monkey
    covering = (each for each in monkey.selectors if namespace in Scopes((each.scopes,)))
    return replace(monkey, selectors=tuple(replace(each, scopes=(namespace,)) for each in covering))


def search_around(monkey: ConfiguredMonkey, name: str) -> tuple[list[Target], list[str]]:
    """Return the result of a monkey's search of the named target's namespace, or of all if the name is not found there.

    Raises:
        PlatformError: no namespace, region or server could be read.
    """
    confined = confine_search(monkey, likely_namespace(name))
    if confined is not monkey:
        with suppress(PlatformError):
            targets, gaps = confined.search()
            if any(is_called(name, target) for target in targets):
                return targets, gaps
    return monkey.search()
