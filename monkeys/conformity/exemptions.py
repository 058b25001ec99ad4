"""Exemptions from conformity rules. Each has a reason and an expiry date, after which the rule applies again.

An exemption is declared in the configuration, in a tag on AWS, or in an annotation on the workload:

    simian-army/exempt.readiness-probe: "batch jobs only, until 2027-03-31"
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from datetime import date
from string import whitespace
from typing import Any

from simian_army import Finding, Target
from simian_army.core.model.kubernetes.workload_facts import OWN_NAMESPACE, TODAY
from simian_army.core.util.errors import ParameterError
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.text import check_length, maybe_quoted, quoted, suggest_or_list
from simian_army.core.util.values import Value, replace
from simian_army.monkeys.conformity.rule import MONKEY, Problem

MARK = "simian-army/exempt"
PREFIX = f"{MARK}."
ANNOTATIONS = "metadata.annotations"
TEMPLATE_ANNOTATIONS = "spec.template.metadata.annotations"
"""The key in ``Target.facts`` that holds the annotations of a workload's pod template.

The workload's own annotations are under ``ANNOTATIONS``.
"""

EXEMPTION = "exemption"
"""The rule name used for findings about invalid exemptions."""

EXAMPLE = "REASON, until 2027-03-31"
KEYS = ("rule", "targets", "reason", "until")

_UNTIL = re.compile(r"\buntil[\s:]+(\d{4}[0-9-]*)", re.IGNORECASE)
_SEPARATORS = f"{whitespace},;:."
"""The characters that may separate an exemption's reason from its expiry date. Parentheses are accepted as well."""


class Exemption(Value):
    """Exempts some targets from a conformity rule, up to and including the date ``until``.

    ``targets`` holds patterns that are matched against ``scope/name``, such as ``shop/batch-*``.
    """

    rule: str
    reason: str
    until: date
    targets: tuple[str, ...] = ("*",)


def apply_exemptions(finding: Finding, exemptions: Iterable[Exemption]) -> Finding:
    """Return the finding, with its state set to ``exempt`` if an exemption covers it.

    If several exemptions match, the one that expires last is used. If that exemption has expired, the finding is still
    reported, and its detail mentions the expiry date.
    """
    name = f"{finding.target.scope}/{finding.target.name}"
    for_this_rule = [exemption for exemption in exemptions if exemption.rule == finding.rule]
    matching = [exemption for exemption in for_this_rule if matches_patterns(name, exemption.targets)]
    if finding.state != "fix" or not matching:
        return finding

    latest = max(matching, key=lambda exemption: exemption.until)
    today = str(finding.target.facts.get(TODAY))
    has_expired = today > latest.until.isoformat()  # ISO dates sort chronologically
    if has_expired:
        detail = f"{finding.detail}; the exemption from this rule expired on {latest.until} ({latest.reason})"
        return replace(finding, detail=detail)

    detail = f"exempt until {latest.until}: {latest.reason}"
    return replace(finding, severity="info", state="exempt", detail=detail, remedy="")


def exemptions_on(target: Target, rules: Collection[str]) -> tuple[list[Exemption], list[Problem]]:
    """Return the valid exemptions declared on a target, and a problem for each invalid one."""
    texts = {**target.labels, **_texts(target.facts.get(ANNOTATIONS))}
    exemptions: list[Exemption] = []
    mistakes: list[Problem] = []
    for key in sorted(filter(_is_exemption, texts)):
        try:
            exemptions.append(_parse(key, str(texts[key]), rules))
        except ValueError as error:
            mistakes.append(Problem(f"{maybe_quoted(key)}: {error}", parts=(f"{ANNOTATIONS}.{key}",)))
    return exemptions, [*mistakes, *_on_pods(target, texts)]


def _on_pods(target: Target, own: Collection[str]) -> Iterator[Problem]:
    """Yield a problem for each exemption that is set only on the pod template, where it has no effect.

    An exemption that is also set on the workload is not reported, because Kustomize writes annotations to both the
    workload and its pod template.
    """
    for key in sorted(filter(_is_exemption, _texts(target.facts.get(TEMPLATE_ANNOTATIONS)))):
        if key not in own:
            yield Problem(
                f"{maybe_quoted(key)} is ignored in the pod template; set it on the {target.kind} itself, under "
                f"{ANNOTATIONS}",
                parts=(f"{TEMPLATE_ANNOTATIONS}.{key}",),
            )


def exemptions_on_namespaces(targets: Iterable[Target]) -> Iterator[Finding]:
    """Yield a warning for each exemption annotation on a target's namespace. Such annotations have no effect."""
    namespaces = {}  # by UID, so that each namespace is reported once
    for target in targets:
        metadata = target.facts.get(OWN_NAMESPACE)
        if isinstance(metadata, Mapping) and "uid" in metadata:
            namespaces[str(metadata["uid"])] = (target, _texts(metadata.get("annotations")))

    for uid, (target, namespace_annotations) in namespaces.items():
        name = target.scope
        namespace = Target(target.platform, "namespace", uid, name, name, "", None, {}, target.levels[-1:])
        for key in sorted(filter(_is_exemption, namespace_annotations)):
            detail = (
                f"{maybe_quoted(key)} has no effect on a namespace; set it on each workload, or add an entry for "
                f"{name}/* to the conformity monkey's exemptions"
            )
            yield Finding(MONKEY, namespace, EXEMPTION, "warning", detail, parts=(f"{ANNOTATIONS}.{key}",))


def _texts(annotations: object) -> Mapping[str, Any]:
    return annotations if isinstance(annotations, Mapping) else {}


def _is_exemption(key: str) -> bool:
    return key.startswith(MARK)


def exemptions_of_configuration(listed: object, rules: Collection[str]) -> tuple[Exemption, ...]:
    """Parse the exemptions under ``with.exemptions``.

    Raises:
        ParameterError: an entry is invalid.
    """
    if not isinstance(listed, list | tuple):
        raise ParameterError("exemptions", "must be a list", "use [{rule: ..., reason: ..., until: 2027-03-31}]")
    return tuple(_configured(f"exemptions[{number}]", entry, rules) for number, entry in enumerate(listed))


def _configured(key: str, entry: object, rules: Collection[str]) -> Exemption:
    if not isinstance(entry, Mapping):
        raise ParameterError(key, f"{entry!r} is not a mapping", "use {rule: ..., reason: ..., until: 2027-03-31}")
    if unknown := next((name for name in entry if name not in KEYS), None):
        raise ParameterError(f"{key}.{unknown}", "unknown key", suggest_or_list(str(unknown), KEYS))
    _check_rule(f"{key}.rule", entry.get("rule"), rules)
    if not str(entry.get("reason") or "").strip():
        raise ParameterError(f"{key}.reason", "the reason is missing", "explain why the exemption is needed")
    targets = entry.get("targets", ["*"])
    if not isinstance(targets, list | tuple) or not targets or not all(isinstance(name, str) for name in targets):
        raise ParameterError(
            f"{key}.targets",
            f"must be a non-empty list of names, not {targets!r}",
            "use a list such as [shop/web, batch-*]",
        )
    try:
        until = date.fromisoformat(str(entry.get("until")))
    except ValueError as error:
        problem = f"{entry['until']} is not a valid date" if entry.get("until") else "the expiry date is missing"
        raise ParameterError(f"{key}.until", problem, "use a date such as 2027-03-31") from error
    return Exemption(str(entry["rule"]), str(entry["reason"]), until, tuple(map(_with_scope, targets)))


def _check_rule(key: str, rule: object, rules: Collection[str]) -> None:
    if not rule:
        raise ParameterError(key, "the rule name is missing", "specify the rule that the exemption applies to")
    if not isinstance(rule, str):
        raise ParameterError(key, f"expected one rule name, got {rule!r}", "add one exemption per rule")
    if rule not in rules:
        raise ParameterError(key, f"unknown rule {rule}", suggest_or_list(rule, rules))


def _with_scope(pattern: str) -> str:
    """Add a wildcard scope to a pattern that names no namespace or region: ``!batch-*`` becomes ``!*/batch-*``."""
    return pattern if "/" in pattern else re.sub("^!?", r"\g<0>*/", pattern)


def _parse(key: str, text: str, rules: Collection[str]) -> Exemption:
    """Parse an exemption from an annotation or tag.

    ``key`` has the form ``simian-army/exempt.RULE``, and ``text`` has the form ``REASON, until 2027-03-31``.

    Raises:
        ValueError: the rule is unknown, or the rule, reason or date is missing or invalid.
    """
    rule = key.removeprefix(PREFIX)
    if rule in ("", key):
        raise ValueError(f"the rule name is missing; use {PREFIX}RULE, such as {PREFIX}replicas")
    if rule not in rules:
        raise ValueError(f"unknown rule {maybe_quoted(rule)}; {suggest_or_list(rule, rules)}")
    check_length(text)
    match = _UNTIL.search(text)
    if match is None:
        raise ValueError(f"{quoted(text)} has no expiry date; use the format '{EXAMPLE}'")
    try:
        until = date.fromisoformat(match[1])
    except ValueError as error:
        raise ValueError(f"{match[1]} is not a valid date; use the format '{EXAMPLE}'") from error
    before = text[: match.start()].rstrip(f"{_SEPARATORS}(")
    after = text[match.end() :].lstrip(f"{_SEPARATORS})")
    reason = f"{before} {after}".strip()
    if not reason:
        raise ValueError(f"the reason is missing; use the format '{EXAMPLE}'")
    return Exemption(rule, reason, until)
