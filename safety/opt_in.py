"""The ``opt-in`` guard: faults are allowed only on targets that have opted in.

A target opts in through the label ``simian-army/<use>=enabled``, set on the target or on a level above it, such as its
workload or namespace. ``<use>`` is the kind of monkey, such as ``chaos``, and ``<fault>`` is the kind of fault, such as
``pod-evict``. The nearest level with a relevant label decides:

- Any other value of ``simian-army/<use>`` denies the fault.
- If the level has ``simian-army/<use>.<fault>`` labels, only the faults that they enable are allowed.
- If the level has neither kind of label, other tools' labels are checked, provided that the configuration accepts them.
  Some of those labels apply only to workloads.

Every fault also has one label that `simian inject` requires: ``latency`` for latency faults, and ``chaos`` for the
rest. If the nearest such label is ``disabled``, the fault is denied for every kind of monkey.

A namespace's opt-in does not cover a pod or workload with an annotation that forbids node autoscalers to evict it.

Some fault kinds set ``own_opt_in`` to require their own opt-in label, ``simian-army/<use>.<fault>``. Other labels can
deny such a fault, but cannot allow it.

A ``simian-army/opt-out`` label at any level denies the fault. The fault is also denied if a level's labels cannot be
read, since they might include an opt-out. A Simian Army label that is misspelled (``simian-army/optOut``) or written as
an annotation may be an attempt to forbid faults, so it can deny a fault but never allow one.
"""

import re
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import ClassVar

from msgspec import field

from simian_army.core.model.entities import Decision, Fix, Level, Target
from simian_army.core.model.kubernetes.data_loss import would_erase_data
from simian_army.core.model.kubernetes.do_not_disrupt import find_do_not_disrupt
from simian_army.core.model.resilience.names import RESILIENCE
from simian_army.core.model.spared_days import SPARE_ON
from simian_army.core.model.targets import CALENDAR, HALT, LABELS_LATER, OPT_OUT, annotation_key
from simian_army.core.plugins.by_hand import BY_STEP
from simian_army.core.plugins.protocols import Scene
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.text import maybe_quoted
from simian_army.core.util.values import Value, replace

GUARD = "opt-in"
_OURS = re.compile(r"(?:annotation:)?simian[-_. ]?army(?:\.(?:io|com|org|dev))?[-_./: ]+(.+)", re.IGNORECASE)
"""Matches Simian Army label keys, including misspellings of the ``simian-army/`` prefix.

It also matches annotations, which are stored among a target's labels with the prefix ``annotation:``.
"""
_FORBIDS = re.compile(r"optout|exclude|ignore|^halt")
_MISSPELLINGS = ("optout", "optOut", "opt_out", "spareon", "spareOn", "spare_on")
SIMILAR = 0.8
"""The minimum similarity (1 is identical) at which a name counts as a misspelling.

A misspelling denies the fault, so this is stricter than difflib's default of 0.6.
"""
_HARMLESS_VALUES = {OPT_OUT: "false", CALENDAR: None, SPARE_ON: None}
"""For each label, the value that forbids nothing, or None if every value does. For opt-in labels, it is ``enabled``."""

OTHER_USE = {"simian-army/chaos": "monkeys with `use: chaos`", "simian-army/latency": "monkeys with `use: latency`"}
"""Maps each opt-in label to a description of the monkeys that it enables.

The description appears in the denial message when a target has the opt-in label for the wrong kind of monkey.
"""
NEEDS_NO_LABEL = frozenset({"node"})  # the ``blast-radius`` guard checks the consent of a node's pods
NO_WORKLOAD = frozenset({"Namespace", "ReplicaSet"})  # a ReplicaSet has the same labels as its pods


class ForeignLabel(Value):
    """Another chaos tool's label that is accepted as an opt-in.

    The fault kinds in ``faults`` are allowed if the label equals ``value``, and denied if it has any other value. If
    ``annotation`` is true, ``key`` names a Kubernetes annotation instead of a label. If ``on_workload`` is true, the
    label must be on the workload rather than on its pods.
    """

    key: str
    value: str
    faults: tuple[str, ...]
    annotation: bool = False
    on_workload: bool = False


class ConsentKeys(Value):
    """The label keys to look for when checking whether a target has opted in to a fault.

    - ``use``: the label for the kind of monkey, such as ``simian-army/chaos``.
    - ``fault``: the label for this particular fault, such as ``simian-army/chaos.pod-evict``.
    - ``others``: other tools' labels that also count as an opt-in when set on a workload.
    - ``anywhere``: the labels in ``others`` that can be set on any object, such as a pod or a namespace.
    - ``names``: the labels that work on any object, formatted for messages.
    - ``workload_names``: the labels that work only on workloads, formatted for messages.
    - ``own``: if true, only the ``fault`` label can allow the fault.
    """

    use: str
    fault: str
    any_fault: str
    others: Mapping[str, ForeignLabel]
    anywhere: Mapping[str, ForeignLabel]
    names: tuple[str, ...]
    workload_names: tuple[str, ...]
    own: bool = False


class LevelConsent(Value):
    """The opt-in decision for one object (the target, an owner or the namespace), and the label that determined it.

    If the fault is denied, ``key`` is the label that the user should set to ``enabled`` to allow it.
    """

    allowed: bool
    label: str
    value: str
    why: str
    key: str = ""


class ScheduledFault(Value):
    """A fault that a configured monkey of the kind ``use`` may inject in the namespaces or regions ``scopes``."""

    use: str
    kind: str
    scopes: tuple[str, ...]


class FleetFaults(Value):
    """The facts about a fleet's faults that the opt-in rules need.

    - ``uses``: for each fault kind, the kind of monkey whose label `simian inject` requires.
    - ``delays``: for each fault kind, whether ``use: latency`` may inject it.
    - ``scheduled``: the configured monkeys' faults, by platform.
    - ``platforms``: each fault kind's platform.
    - ``configured_uses``: the kinds of all configured monkeys, including those that inject nothing.
    - ``removes_pods``: for each fault kind, whether it can evict or delete pods.
    - ``are_outages``: for each fault kind, whether it stops all pods, and so needs its own label on the workload.
    """

    uses: Mapping[str, str] = field(default_factory=dict)
    delays: Mapping[str, bool] = field(default_factory=dict)
    scheduled: Mapping[str, Sequence[ScheduledFault]] = field(default_factory=dict)
    platforms: Mapping[str, str] = field(default_factory=dict)
    configured_uses: tuple[str, ...] = ()
    removes_pods: Mapping[str, bool] = field(default_factory=dict)
    are_outages: Mapping[str, bool] = field(default_factory=dict)


def consent_to(
    scene: Scene, target: Target, also: tuple[ForeignLabel, ...], own: Mapping[str, bool], faults: FleetFaults
) -> Decision:
    """Check whether ``target`` has opted in to a scene's fault, however that fault was requested."""
    kind = scene.fault.kind
    if scene.use == "latency" and not faults.delays.get(kind, True):
        return _wrong_use(f"`use: latency` allows only latency faults, and {kind} is not one")
    if scene.use == RESILIENCE and not scene.fault.is_test:
        return _wrong_use(f"`use: {RESILIENCE}` allows only tests on an extra pod, and {kind} is not one")

    use = deciding_use(scene, target, faults.uses.get(kind, scene.use))
    # A database needs a label for its failover, but its callers in Kubernetes are only watched and measured.
    is_own_platform = faults.platforms.get(kind, target.platform) == target.platform
    decision = consent(use, kind, target, also, own=own.get(kind, False) and is_own_platform)
    own_key = f"simian-army/{use}.{kind}"
    if faults.are_outages.get(kind) and target.kind != "pod":  # its pods and its callers need no such label
        decision = _only_on_workload(decision, own_key, target)
    if decision.fix is None or decision.fix.key != own_key:
        return decision
    return replace(decision, fix=keep_scheduled_faults(decision.fix, use, target, also, own, faults))


def consent(
    use: str, fault: str, target: Target, also: tuple[ForeignLabel, ...] = (), *, own: bool = False
) -> Decision:
    """Check whether ``target`` has opted in to ``fault``. ``use`` is the kind of monkey, such as ``chaos``.

    The decision names the object whose label determined the result, such as the workload or the namespace.

    A node needs no label, because its pods must opt in instead. ``also`` lists other tools' opt-in labels. If ``own``
    is true, the opt-in label must name the fault, as in ``simian-army/<use>.<fault>``.
    """
    if why_unavailable := target.facts.get(LABELS_LATER):
        fix = Fix("wait", "wait until the target is available")
        return Decision(GUARD, allowed=False, reason=str(why_unavailable), fix=fix)

    keys = _consent_keys(use, fault, target.platform, also, own=own)
    decision = _consent_by_labels(keys, target)
    if not decision.allowed:
        return _mention_annotation(decision, keys, target)
    return _find_objection(use, fault, target) or decision


def find_opt_out(target: Target) -> Decision | None:
    """Return a denial if the target, one of its owners or its namespace has opted out of faults, and None otherwise.

    A misspelled opt-out label also counts as opting out. The target is also denied if the labels cannot be read,
    because they might include an opt-out.
    """
    for level in (Level(target.kind, "", target.labels), *target.levels):
        if level.labels is None:
            return _unreadable(level.kind, level.name)
        for key, value in level.labels.items():
            is_halt = key == annotation_key(HALT) and level.kind == "Namespace"  # temporary; see the halt guard
            if _FORBIDS.search(_short_name(key)) and value != "false" and not is_halt:
                return _opted_out(value, level.kind, level.name)
    return None


def _only_on_workload(decision: Decision, key: str, workload: Target) -> Decision:
    """Return a denial unless the workload itself has this label. An owner's refusal keeps its own advice."""
    is_refused = not decision.allowed and not (decision.fix and decision.fix.change == "label")
    if is_refused or key in workload.labels:
        return decision
    reason = f"the {workload.kind} itself has no {key} label, and no other label lets it lose all its pods"
    fix = Fix("label", key=key, value="enabled", place=(workload.kind, ""))
    return Decision(GUARD, allowed=False, reason=reason, fix=fix)


def _wrong_use(reason: str) -> Decision:
    return Decision(GUARD, allowed=False, reason=reason, fix=Fix("other", "set `use` to the fault's kind of monkey"))


def deciding_use(scene: Scene, target: Target, usual: str) -> str:
    """Return the kind of monkey whose label decides: the scene's own, or the ``usual`` one that `inject` requires."""
    is_step_without_use = scene.by_hand and scene.entry == BY_STEP
    if scene.use == usual or is_step_without_use:
        return usual

    keys = _consent_keys(usual, scene.fault.kind, target.platform, (), own=False)
    label_sets = [target.labels, *(level.labels or {} for level in target.levels)]
    for labels in label_sets:
        if values := [labels[key] for key in (keys.use, keys.fault) if key in labels]:
            return usual if "disabled" in values else scene.use
    return scene.use


def keep_scheduled_faults(  # noqa: PLR0913, PLR0917 - the arguments of `consent_to`, and the fix
    fix: Fix, use: str, target: Target, also: tuple[ForeignLabel, ...], own: Mapping[str, bool], faults: FleetFaults
) -> Fix:
    """Extend the suggestion of an object's first per-fault label, which turns off every fault without such a label."""
    prefix = f"simian-army/{use}."
    for level in (Level(target.kind, "", target.labels), *target.levels):
        if (level.kind, level.name) == fix.place and any(key.startswith(prefix) for key in level.labels or {}):
            return fix

    kept = list[str]()
    for fault in faults.scheduled.get(target.platform, ()):
        if would_erase_data(target) and faults.removes_pods.get(fault.kind):
            continue  # this fault is not enabled yet, and its label would accept the loss of the data
        if faults.are_outages.get(fault.kind):
            continue  # nor is this one, whose label only its owner may choose
        is_in_reach = fault.use == use and matches_patterns(target.scope, fault.scopes)
        if is_in_reach and consent(use, fault.kind, target, also, own=own.get(fault.kind, False)).allowed:
            kept.append(prefix + fault.kind)
    text = f"add this fault's own label; other faults will then need their own {prefix}FAULT label too"
    if kept:
        text += ", so this also enables those of the configured monkeys"
    return replace(fix, text=text, kept=tuple(dict.fromkeys(kept)))


def _consent_by_labels(keys: ConsentKeys, target: Target) -> Decision:
    """Decide from the labels on the target and on the levels above it, such as its workload and its namespace.

    The nearest object with a relevant label decides. An opt-out or unreadable labels at any level deny the fault.
    """
    if target.labels.get(OPT_OUT, "false") != "false":
        return _opted_out(target.labels[OPT_OUT], target.kind, "")

    level_consent = _decide(target.labels, keys, keys.anywhere)
    place = (target.kind, "")  # the kind and name of the object that decides
    for level in target.levels:  # continue after a decision, because a higher level may opt out
        labels = level.labels
        if labels is None:
            return _unreadable(level.kind, level.name)
        if labels.get(OPT_OUT, "false") != "false":
            return _opted_out(labels[OPT_OUT], level.kind, level.name)
        if level_consent is None:
            # Some of the other chaos tools' labels count only on a workload.
            foreign_labels = keys.anywhere if level.kind in NO_WORKLOAD else keys.others
            level_consent = _decide(labels, keys, foreign_labels)
            place = (level.kind, level.name)

    if level_consent is None:
        return _decision_without_label(keys, target)
    if keys.own:  # only a label that names this fault can allow it
        level_consent = _only_own(level_consent, keys.fault)
    decision = _consent_decision(level_consent, place)
    return _decision_of_namespace(keys, target, level_consent, decision) if place[0] == "Namespace" else decision


def _decision_of_namespace(keys: ConsentKeys, target: Target, namespace: LevelConsent, decision: Decision) -> Decision:
    """Adjust a decision that only the namespace's labels made, since those cover many workloads."""
    if keys.own and decision.fix and decision.fix.change == "label":
        # On the namespace, this label would opt in every neighbour, and turn off their other faults.
        return replace(decision, fix=Fix("label", key=keys.fault, value="enabled"))
    return _find_protection(keys, target, namespace) or decision


def _find_protection(keys: ConsentKeys, target: Target, namespace: LevelConsent) -> Decision | None:
    """Return a denial if an annotation such as ``karpenter.sh/do-not-disrupt`` overrides the namespace's opt-in."""
    if not namespace.allowed:
        return None

    # Suggest no wider opt-in for the workload than its namespace has.
    opt_in_key = keys.use if namespace.label == keys.use else keys.fault
    for level in (Level(target.kind, "", target.labels), *target.levels):
        if level.kind != "Namespace" and (annotation := find_do_not_disrupt(level.labels or {})):
            reason = (
                f"annotation {annotation} on {_where(level.kind, level.name)} overrides the namespace's opt-in, "
                "so the workload itself must opt in"
            )
            return Decision(GUARD, allowed=False, reason=reason, fix=Fix("label", key=opt_in_key, value="enabled"))
    return None


def _decision_without_label(keys: ConsentKeys, target: Target) -> Decision:
    """Return the decision for a target that has no relevant label at any level."""
    if target.kind in NEEDS_NO_LABEL:
        return _no_label_needed(target.kind)

    kinds = [target.kind]
    present_keys = set(target.labels)
    for level in target.levels:
        kinds.append(level.kind)
        present_keys.update(level.labels or ())
    other_use = next((key for key in OTHER_USE if key != keys.use and key in present_keys), "")
    return _no_label(keys.names, keys.workload_names, tuple(kinds), other_use)


def _mention_annotation(denial: Decision, keys: ConsentKeys, target: Target) -> Decision:
    """Extend the reason for a denial if the missing opt-in label was set as an annotation instead."""
    fix = denial.fix
    if fix is None or fix.change != "label":
        return denial

    for level in (Level(target.kind, "", target.labels), *target.levels):
        labels = level.labels or {}
        for key in (fix.key, keys.fault):
            if labels.get(annotation_key(key), "disabled") != "disabled" and key not in labels:
                mistake = f"{key} is an annotation on {_where(level.kind, level.name)}, but only a label can opt in"
                # Suggest no wider opt-in than the annotation's, unless an existing label has to be corrected.
                narrowest = fix if any(fix.place) else replace(fix, key=key)
                return replace(denial, reason=f"{mistake}; {denial.reason}", fix=narrowest)
    return denial


def _find_objection(use: str, fault: str, target: Target) -> Decision | None:
    """Return a denial if a Simian Army label is misspelled or misplaced, for example set as an annotation.

    The user may have been trying to opt out, so the mistake is not ignored.
    """
    for level in (Level(target.kind, "", target.labels), *target.levels):
        for key, value in (level.labels or {}).items():
            if not _short_name(key):
                continue  # not a Simian Army label
            meant = _label_meant(key, use, fault)
            if not meant or value == _HARMLESS_VALUES.get(meant, "enabled"):
                continue  # not a mistake, or the intended label would not have denied the fault
            if key == annotation_key(HALT) and level.kind.lower() == "namespace":
                continue  # valid on a namespace, where the `halt` guard handles it
            return _mistaken_label(key, value, meant, level)
    return None


def _mistaken_label(key: str, value: str, meant: str, level: Level) -> Decision:
    """Return the denial for the label or annotation ``key``, which was probably intended as the label ``meant``."""
    name = maybe_quoted(key.removeprefix("annotation:"))
    if key.startswith("annotation:"):
        name = f"annotation {name}"
    written = f"{name}={maybe_quoted(value)} on {_where(level.kind, level.name)}"

    if meant == CALENDAR:
        reason = f"{written} cannot be used to select a blackout calendar; only the label {CALENDAR} is supported"
        fix = Fix("other", f"use the label {CALENDAR} instead")
    else:
        reason = f"{written} counts as {meant}"
        fix = _ask_owner(f"remove {name} from", level.kind, level.name)
    return Decision(GUARD, allowed=False, reason=reason, fix=fix)


@lru_cache(maxsize=4096)
def _short_name(key: str) -> str:
    """Normalise a label key, so that any spelling of ``simian-army/opt-out`` gives ``optout``.

    Return an empty string if the key is not a Simian Army label.
    """
    match = _OURS.fullmatch(key)
    return re.sub(r"[-_. ]", "", match[1]).lower() if match else ""


@lru_cache(maxsize=4096)
def _label_meant(key: str, use: str, fault: str) -> str:
    """If ``key`` looks like a misspelled Simian Army label, return the correct label; otherwise an empty string."""
    labels = (CALENDAR, SPARE_ON, f"simian-army/{use}", f"simian-army/{use}.{fault}")
    is_correct = key in (OPT_OUT, annotation_key(SPARE_ON)) or key in labels
    if is_correct:
        return ""

    name = _short_name(key)
    if _FORBIDS.search(name):
        return OPT_OUT

    labels_by_name = {_short_name(label): label for label in labels}
    matches = get_close_matches(name, labels_by_name, n=1, cutoff=SIMILAR)
    if not matches:
        return ""
    closest = matches[0]
    # A known name with a suffix, such as chaos2, may refer to another monkey, so it is not a misspelling.
    has_suffix = name != closest and name.startswith(closest)
    return "" if has_suffix else labels_by_name[closest]


def _decide(labels: Mapping[str, str], keys: ConsentKeys, others: Mapping[str, ForeignLabel]) -> LevelConsent | None:
    """Determine whether one object's labels opt it in to faults.

    The opt-out label is ignored here. Return None if no label applies.
    """
    use_value = labels.get(keys.use)
    if use_value is not None and use_value != "enabled":
        return LevelConsent(False, keys.use, use_value, _explain_value(use_value), keys.use)  # noqa: FBT003 - built 10,000 times a run
    fault_value = labels.get(keys.fault)
    if fault_value is not None:
        return LevelConsent(fault_value == "enabled", keys.fault, fault_value, _explain_value(fault_value), keys.fault)
    for label in labels:
        if label.startswith(keys.any_fault):
            why = f" opts in only to specific faults, and the label for this fault ({keys.fault}) is not set"
            return LevelConsent(False, maybe_quoted(label), labels[label], why, keys.fault)  # noqa: FBT003
    if use_value is not None:
        return LevelConsent(True, keys.use, use_value, "")  # noqa: FBT003
    return _decide_by_others(labels, others) if others else None


def _only_own(level_consent: LevelConsent, key: str) -> LevelConsent:
    """Return ``level_consent``, changed to a denial if the target opted in with a label other than ``key``."""
    if not level_consent.allowed or level_consent.label == key:
        return level_consent
    why = f" is not enough: this fault requires its own opt-in, so set {key}=enabled"
    return replace(level_consent, allowed=False, why=why, key=key)


def _decide_by_others(labels: Mapping[str, str], others: Mapping[str, ForeignLabel]) -> LevelConsent | None:
    """Decide whether another chaos tool's label opts the object in. Return None if the object has no such label.

    If the object has several of these labels, all of them must allow the fault.
    """
    present = [(other, labels[key]) for key, other in others.items() if key in labels]
    if not present:
        return None

    for other, value in present:
        if value != other.value:
            why = f", which is not {other.value}"
            return LevelConsent(allowed=False, label=_label_name(other), value=value, why=why)
    first, value = present[0]
    return LevelConsent(allowed=True, label=_label_name(first), value=value, why="")


def _explain_value(value: str) -> str:
    return "" if value in {"enabled", "disabled"} else ", which is neither `enabled` nor `disabled`"


def _label_name(other: ForeignLabel) -> str:
    return f"annotation {other.key}" if other.annotation else other.key


@lru_cache(maxsize=256)
def _consent_keys(use: str, fault: str, platform: str, also: tuple[ForeignLabel, ...], *, own: bool) -> ConsentKeys:
    """Return the labels that can opt a target in to this fault, and their names for use in messages.

    ``use`` is the kind of monkey, such as ``chaos``. ``also`` lists other chaos tools' opt-in labels. If ``own`` is
    true, only the label that names this fault counts, such as ``simian-army/chaos.pod-evict``.
    """
    others = {}
    for other in also:
        is_supported = platform == "kubernetes" or not other.annotation  # only Kubernetes has annotations
        if fault in other.faults and is_supported:
            key = annotation_key(other.key) if other.annotation else other.key
            others[key] = other
    anywhere = {key: other for key, other in others.items() if not other.on_workload}

    use_key = f"simian-army/{use}"
    fault_key = f"{use_key}.{fault}"
    noun = "tag" if platform == "aws" else "label"

    def describe(other: ForeignLabel) -> str:
        return f"{other.key} {'annotation' if other.annotation else noun}"

    if own:
        names = [f"{fault_key} {noun}"]
        workload_names = []
    else:
        names = [f"{use_key} {noun}", *map(describe, anywhere.values())]
        workload_names = [describe(other) for other in others.values() if other.on_workload]
    return ConsentKeys(
        use=use_key,
        fault=fault_key,
        any_fault=f"{use_key}.",
        others=others,
        anywhere=anywhere,
        names=tuple(names),
        workload_names=tuple(workload_names),
        own=own,
    )


@lru_cache(maxsize=4096)
def _consent_decision(level_consent: LevelConsent, place: tuple[str, str]) -> Decision:
    reason = f"{level_consent.label}={maybe_quoted(level_consent.value)} on {_where(*place)}{level_consent.why}"
    if level_consent.allowed:
        return Decision(GUARD, allowed=True, reason=reason, label=level_consent.label)

    if not level_consent.key:  # another tool's label denied the fault
        fix = Fix("other", f"ask the target's owner to opt in by changing the value of {level_consent.label}")
    elif level_consent.value == "disabled":
        fix = _ask_owner(f"set {level_consent.key}=enabled on", *place)
    else:
        fix = Fix("label", key=level_consent.key, value="enabled", place=place)
    return Decision(GUARD, allowed=False, reason=reason, fix=fix, label=level_consent.label)


@lru_cache(maxsize=4096)
def _opted_out(value: str, kind: str, name: str) -> Decision:
    explained = "" if value == "true" else " (any value other than `false` counts as an opt-out)"
    reason = f"{OPT_OUT}={maybe_quoted(value)} on {_where(kind, name)}{explained}"
    return Decision(GUARD, allowed=False, reason=reason, fix=_ask_owner(f"remove {OPT_OUT} from", kind, name))


def _ask_owner(change: str, kind: str, name: str) -> Fix:
    """Return advice to ask the target's owner before changing a label that blocks the fault.

    The advice does not include a command to run, because the owner excluded the target on purpose.
    """
    return Fix("other", f"the target was deliberately excluded: ask its owner before you {change} {_where(kind, name)}")


def _where(kind: str, name: str) -> str:
    return f"{kind} {name}" if name else f"the {kind} itself"


@lru_cache(maxsize=4096)
def _unreadable(kind: str, name: str) -> Decision:
    reason = f"cannot check for {OPT_OUT}: the labels of {kind} {name} cannot be read"
    return Decision(
        GUARD, allowed=False, reason=reason, fix=Fix("other", f"grant the agent permission to read {kind} {name}")
    )


@lru_cache(maxsize=64)
def _no_label_needed(kind: str) -> Decision:
    return Decision(GUARD, allowed=True, reason=f"not applicable: a {kind} does not need to opt in, but its pods do")


@lru_cache(maxsize=4096)
def _no_label(
    names: tuple[str, ...], workload_names: tuple[str, ...], kinds: tuple[str, ...], other_use: str
) -> Decision:
    """Return a denial such as ``no simian-army/chaos label on the pod, its Deployment or its Namespace``.

    ``names`` and ``workload_names`` are the missing labels, as in ``ConsentKeys``. ``kinds`` holds the kinds of the
    target and of the levels above it. ``other_use`` is an opt-in label that is set for another kind of monkey, if any.
    """
    target_kind, *level_kinds = kinds
    places = [target_kind, *(f"its {kind}" for kind in level_kinds)]
    where = places[-1]
    if earlier_places := ", ".join(places[:-1]):
        where = f"{earlier_places} or {where}"

    reason = f"no {' and no '.join(names)} on the {where}"
    if workload_names:
        workloads = " or ".join(f"its {kind}" for kind in level_kinds if kind not in NO_WORKLOAD)
        reason += f", and no {' and no '.join(workload_names)} on {workloads or 'a workload that owns it'}"
    if other_use:
        reason += f"; {other_use} is set, but applies only to {OTHER_USE[other_use]}"

    own_key = names[0].partition(" ")[0]  # the first name is ours, such as "simian-army/chaos label"
    return Decision(GUARD, allowed=False, reason=reason, fix=Fix("label", key=own_key, value="enabled"))


class OptInGuard(Value):
    """Deny faults on targets that did not opt in.

    - ``by_name``: for platforms without labels, the names of the targets that have opted in. These are shell-style
      patterns, and a pattern that starts with ``!`` excludes matching targets.
    - ``also``: other tools' labels that are accepted as an opt-in.
    - ``own``: for each fault kind, whether a target must opt in to that fault specifically, with a label that names it.
      On a platform without labels, the target must be listed by its exact name instead.
    """

    name: ClassVar[str] = GUARD
    tenant_text: ClassVar[str] = (
        "a simian-army label on the workload, its pods or its namespace does not allow the fault"
    )
    tenants_see_reason: ClassVar[bool] = True
    early: ClassVar[bool] = True
    while_held: ClassVar[bool] = True
    same_later: ClassVar[bool] = True
    differs: ClassVar[None] = None
    by_name: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    also: tuple[ForeignLabel, ...] = ()
    own: Mapping[str, bool] = field(default_factory=dict)
    faults: FleetFaults = FleetFaults()

    @property
    def annotations(self) -> list[str]:
        """Other tools' opt-in annotations, and our own labels, in case an owner sets one as an annotation."""
        keys = [label.key for label in self.also if label.annotation]
        keys += [CALENDAR, HALT, *(f"simian-army/{name}" for name in _MISSPELLINGS)]
        keys += [f"simian-army/{use}" for use in self.faults.configured_uses]
        for fault in self.faults.scheduled.get("kubernetes", ()):
            keys += [f"simian-army/{fault.use}", f"simian-army/{fault.use}.{fault.kind}"]
        return keys

    def __call__(self, scene: Scene) -> Decision:
        """Deny the fault unless its direct target has opted in.

        Indirectly affected objects, such as the pods on a drained node, are checked by the ``blast-radius`` guard.
        """
        fault = scene.fault
        patterns = self.by_name.get(fault.target.platform)
        if fault.is_test:
            return _consent_to_tests(fault.kind, fault.target)
        if patterns is None:
            return consent_to(scene, fault.target, self.also, self.own, self.faults)
        own = self.own.get(fault.kind, False)
        return _consent_by_name(fault.target.platform, fault.target.name, patterns, own=own)


def _consent_to_tests(kind: str, workload: Target) -> Decision:
    """Check that the workload itself has the opt-in label for resilience tests.

    A test starts an extra pod, and only the workload's owners know whether that is safe. A label on the namespace
    therefore does not count.
    """
    decision = consent(RESILIENCE, kind, workload)
    key = f"simian-army/{RESILIENCE}"
    if key in workload.labels or find_opt_out(workload):
        return decision
    reason = f"the {workload.kind} itself has no {key} label; a label on its namespace or pods does not count"
    return Decision(
        GUARD, allowed=False, reason=reason, fix=Fix("label", key=key, value="enabled", place=(workload.kind, ""))
    )


@lru_cache(maxsize=4096)
def _consent_by_name(platform: str, name: str, patterns: tuple[str, ...], *, own: bool) -> Decision:
    """Check the target's name against the platform's ``opt_in`` patterns. With ``own``, it must be listed exactly."""
    key = f"platforms.{platform}.opt_in"
    for pattern in patterns:
        if pattern.startswith("!") and fnmatchcase(name, pattern[1:]):
            reason = f"{name} is excluded by the pattern {pattern} in {key}"
            if pattern == f"!{name}":
                fix = Fix("setting", f"replace {pattern} with {name} in {key}", key, name)
            else:  # adding the name would not help, because an exclusion always wins
                fix = Fix("setting", f"narrow the pattern {pattern} in {key}, so that it does not match {name}", key)
            return Decision(GUARD, allowed=False, reason=reason, fix=fix)

    fix = Fix("setting", f"add {name} to {key}", key, name)
    inclusions = [pattern for pattern in patterns if not pattern.startswith("!")]
    matching = next((pattern for pattern in inclusions if fnmatchcase(name, pattern)), "")
    if not matching:
        listed = ", ".join(patterns) or "empty"
        return Decision(GUARD, allowed=False, reason=f"{name} matches nothing in {key} ({listed})", fix=fix)
    if own and name not in patterns:
        reason = f"{name} matches the pattern {matching}, but this fault requires the target's exact name in {key}"
        return Decision(GUARD, allowed=False, reason=reason, fix=fix)
    return Decision(GUARD, allowed=True, reason=f"{name} matches {matching} in {key}")
