"""The conformity monkey's ``Rule`` and ``Problem`` types, and the ``Target.facts`` keys shared by several rules."""

from collections.abc import Callable

from simian_army import Target
from simian_army.core.model.kubernetes.workload_facts import SOURCES
from simian_army.core.util.values import Value, replace

MONKEY = "conformity"
"""The monkey's name, as recorded in its findings."""

WORKLOADS = ("deployment", "statefulset")
"""The default kinds of a custom rule."""

REPLICATED = (*WORKLOADS, "rollout")
ALL_WORKLOADS = (*REPLICATED, "daemonset")
"""All workload kinds. Many rules use ``REPLICATED``, because DaemonSets cannot be scaled, moved or drained."""

POD = "pod"
NODE = "node"
ZONE = "zone"

# Keys in ``Target.facts``.
#
# ``REPLICAS`` holds the desired replica count. ``AT_ONCE`` holds the number of pods that a rollout removes before their
# replacements are ready.
REPLICAS = "replicas"
AT_ONCE = "at_once"
RESTART_POLICY = "spec.restartPolicy"
POD_LABELS = "spec.template.metadata.labels"


class Problem(Value):
    """A rule violation found on a target.

    - ``detail``: a description of the problem, followed by a semicolon and the suggested fix.
    - ``remedy``: a ready-to-paste command that applies the fix; empty if there is none, or if running it could do harm.
    - ``parts``: the affected field paths, such as ``spec.template.spec.containers[0].livenessProbe``.
    - ``severity``: overrides the rule's severity, if set.
    """

    detail: str
    remedy: str = ""
    parts: tuple[str, ...] = ()
    severity: str = ""


class Rule(Value):
    """A conformity rule, such as "containers must have a readiness probe".

    ``check`` takes a target and returns a ``Problem``, or None if the target complies or data is missing.

    - ``severity``: ``info``, ``warning`` or ``error``.
    - ``reason``: one sentence that explains why the rule matters; shown in reports.
    - ``kinds``, ``platform``: the targets that the rule applies to.
    - ``facts``: the keys that the rule reads from ``Target.facts``.
    - ``unless``: rules whose remedy also fixes this problem. If one of them is reported, this rule is not.
    - ``survives``: what a compliant workload can afford to lose: a ``pod``, ``node`` or ``zone``. If the workload has
      opted in to faults, a finding reports whether it has survived such a loss in practice (see proofs.py).
    - ``for_kind``: makes the rule optional. The rule is checked only if faults are configured for this kind of target,
      or if the rule is selected by name.
    """

    name: str
    severity: str
    reason: str
    check: Callable[[Target], Problem | None]
    facts: tuple[str, ...] = ()
    kinds: tuple[str, ...] = WORKLOADS
    platform: str = "kubernetes"
    unless: tuple[str, ...] = ()
    survives: str = ""
    for_kind: str = ""


def replicas_of(target: Target) -> int | None:
    """Return a workload's desired replica count, or None if it is unknown."""
    count = target.facts.get(REPLICAS)
    return count if isinstance(count, int) else None


def strict(rule: Rule) -> Rule:
    """Return a fail-closed copy of the rule, for use by a guard.

    The copy reports a violation if the data that the rule needs could not be read.
    """

    def check(target: Target) -> Problem | None:
        unknown = [source for fact, source in SOURCES.items() if fact in rule.facts and target.facts.get(fact) is None]
        return Problem(f"{unknown[0]} cannot be read") if unknown else rule.check(target)

    return replace(rule, check=check)
