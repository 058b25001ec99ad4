"""Create the built-in monkey that runs `simian test`, so that the configuration does not have to define one."""

from datetime import timedelta

from simian_army.core.fault_options import FaultKinds
from simian_army.core.model.entities import NOTHING, Json, Selector
from simian_army.core.model.namespaced_names import confining_namespace
from simian_army.core.model.resilience.names import RESILIENCE, TEST_POD
from simian_army.core.plugins.protocols import ConfiguredMonkey
from simian_army.core.util.errors import UsageError
from simian_army.monkeys.resilience.monkey import ResilienceMonkey

BY_COMMAND = "simian test"
"""The monkey name recorded for `simian test` runs.

The name contains a space, so it cannot clash with the name of a configured monkey.
"""

# The last two are searched only so that the refusal can explain why they are not tested.
_KINDS = ("deployment", "rollout", "statefulset", "daemonset")


def monkey_for_test(
    kinds: FaultKinds, workload: str = "", params: Json = NOTHING, seconds: float = 0.0
) -> ConfiguredMonkey:
    """Return the monkey that runs `simian test` on a workload.

    ``workload`` is a name such as ``shop/web`` or ``rollout shop/web``, and ``seconds`` is the time limit for the
    tests.

    Raises:
        UsageError: no cluster is configured.
    """
    if TEST_POD not in kinds:
        raise UsageError("`simian test` needs a cluster: add `platforms.kubernetes` to the configuration")
    # The whole namespace is searched, so that a misspelled name gets a suggestion.
    scopes = (namespace_in(workload) or "*",)
    return ConfiguredMonkey(
        name=BY_COMMAND,
        use=RESILIENCE,
        plugin=ResilienceMonkey.by_hand(dict(params)),
        platform=kinds.platforms[kinds[TEST_POD].platform],
        selectors=tuple(Selector(kind, scopes) for kind in _KINDS),
        hold=timedelta(seconds=seconds),
        dry_run=False,
        optional=_KINDS[1:],
    )


def namespace_in(workload: str) -> str:
    """Return the namespace in a name such as ``shop/web`` or ``shop/Deployment/web``; empty for ``deployment/web``."""
    if namespace := confining_namespace(workload):
        return namespace
    *before, _ = workload.rpartition(" ")[2].split("/")
    if before and " " not in workload and _is_kind(before[-1]):
        before.pop()
    return before[-1] if before else ""


def _is_kind(word: str) -> bool:
    return word.lower().removesuffix("s") in (*_KINDS, "deploy")
