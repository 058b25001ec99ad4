"""Check what a fault kind declares: its documentation, parameters, undo data and permissions."""

import re
from collections.abc import Iterator
from typing import cast

from simian_army.core.fault_options import FaultOptions
from simian_army.core.model.entities import Fault, Json, Mark, Target
from simian_army.core.model.proxy_faults import PROXY_POD_FAULTS, ProxyPodFault
from simian_army.core.plugins.protocols import FaultKind
from simian_army.testing.diff import json_error
from simian_army.testing.lifecycle import FaultHarness, expect

type Permission = tuple[str, ...]

_KIND_NAME = re.compile(r"[a-z0-9]+(-[a-z0-9]+)*")
_PERMISSION_LENGTHS = {"kubernetes": 4, "aws": 1}
"""The expected length of each tuple in a fault kind's ``permissions``, by platform.

Kubernetes uses ``(verb, group, resource, subresource)``, and AWS uses a single IAM action.
"""


def check_docstring(harness: FaultHarness) -> None:
    """The class has a docstring, a valid name, documented parameters and undo data, and well-formed permissions."""
    errors = list(_documentation_errors(harness.kind(), harness.make))
    expect(not errors, "; ".join(errors))


def _documentation_errors(kind: FaultKind, make: object) -> Iterator[str]:
    doc = (getattr(make, "__doc__", None) or "").strip()
    class_name = getattr(make, "__name__", "")
    if not doc or doc.startswith(f"{class_name}("):  # a dataclass without a docstring gets its signature as one
        yield "the class has no docstring: describe what the fault does and when it is reverted"
    if not _KIND_NAME.fullmatch(kind.name):
        yield f"the name {kind.name!r} is invalid: use lowercase words or numbers joined by hyphens, as in pod-evict"
    if not kind.platform or not kind.target_kind:
        yield "`platform` or `target_kind` is empty: set both"
    for attribute, fields in (("params", kind.params), ("undo", kind.undo)):
        unexplained = [name for name, explanation in fields.items() if not str(explanation).strip()]
        if unexplained:
            yield f"`{attribute}` has no description for {', '.join(unexplained)}"
    length = _PERMISSION_LENGTHS.get(kind.platform)
    for permission in kind.permissions:
        if length not in (None, len(permission)) or not all(isinstance(word, str) for word in permission):
            yield f"the permission {permission!r} must contain {f'exactly {length}' if length else 'only'} strings"


def check_json(harness: FaultHarness) -> None:
    """The fault's parameters and the value that `prepare` returns are documented, and survive a JSON round trip."""
    kind = harness.kind()
    fault = harness.prepared()
    for attribute, value, documented in (
        ("params", fault.params, kind.params),
        ("undo", fault.undo or {}, kind.undo),
    ):
        error = json_error(attribute, value)
        expect(not error, error)
        unknown = sorted(set(value) - set(documented))
        expect(not unknown, f"the `{attribute}` attribute does not document these keys: {', '.join(unknown)}")
    harness.mark(fault)


def check_permissions(harness: FaultHarness) -> None:
    """The declared permissions exactly match those used across all test cases.

    The class's `permissions` must list every permission that the fault uses at any stage, but may omit read
    access to targets. Its `revert_permissions` must list those that the revert uses.
    """
    used, used_by_reverts = _used_permissions(harness)
    # Read this last: it includes read access to each kind of target that has been created so far.
    kind = harness.kind()
    fallbacks = {tuple(permission) for permission in FaultOptions.of(kind).fallback_permissions}
    used |= fallbacks
    used_by_reverts |= fallbacks
    always_granted = {*harness.world.always()}
    declared = {tuple(permission) for permission in kind.permissions}
    _expect_none(used - always_granted - declared, "the fault uses permissions that it does not declare")
    if not FaultOptions.of(kind).run_tests:  # the suite only creates and deletes a test pod, and runs no tests on it
        required = declared - {tuple(permission) for permission in FaultOptions.of(kind).optional_permissions}
        _expect_none(required - always_granted - used, "the fault declares `permissions` that it never uses")
    revert_permissions = FaultOptions.of(kind).revert_permissions
    if kind.reversible and revert_permissions is not None:
        declared_for_reverts = {tuple(permission) for permission in revert_permissions}
        _expect_none(
            used_by_reverts - declared_for_reverts,
            "the revert uses permissions that `revert_permissions` does not declare",
        )
        needless = declared_for_reverts - used_by_reverts
        if FaultOptions.of(kind).revert_all:  # revert_all may use a list call, but only for large batches
            needless -= always_granted
        _expect_none(needless, "`revert_permissions` declares permissions that the revert never uses")


def _expect_none(permissions: set[Permission], message: str) -> None:
    texts = [" ".join(word or '""' for word in permission) for permission in sorted(permissions)]
    expect(not texts, f"{message}: {', '.join(texts)}")


def _used_permissions(harness: FaultHarness) -> tuple[set[Permission], set[Permission]]:
    """Inject and revert the fault in every test case, and record which permissions its requests need.

    Return two sets: all permissions that were used, and the subset that the reverts used.
    """
    used: set[Permission] = set()
    used_by_reverts: set[Permission] = set()
    ends = [_revert_and_compare, _revert_without_mark] if harness.kind().reversible else [_revert]
    if FaultOptions.of(harness.kind()).revert_all:
        ends.append(_revert_with_others)
    for variant in (harness, *harness.others):
        for end in ends:
            target = variant.target()
            first_call = len(harness.world.asked())
            fault, mark, before = _inject_and_find(variant, target)
            revert_begins = end(variant, fault, mark, before)
            used.update(harness.world.asked()[first_call:])
            used_by_reverts.update(harness.world.asked()[revert_begins:])
    return used, used_by_reverts


def _inject_and_find(harness: FaultHarness, target: Target) -> tuple[Fault, Mark, Json]:
    """Inject a fault, check its effect, and search for the mark that it leaves on its target.

    Return the fault, its mark and a snapshot taken before the injection.
    """
    fault = harness.prepared(target)
    before = harness.world.look()
    mark = harness.mark(fault)
    kind = harness.kind()
    FaultOptions.of(kind).warnings_for(fault)
    kind.inject(fault, mark)
    harness.settled(lambda: kind.observe(fault))
    if ends_because := FaultOptions.of(kind).ends_because:
        ends_because(fault)
    if kind.name in PROXY_POD_FAULTS:  # before it restarts the callers, the engine waits for the Service to switch
        checks = iter([False])  # stop waiting after the first check
        cast("ProxyPodFault", kind).wait_for_switch(fault, lambda: next(checks, True))
    if kind.reversible:
        harness.world.found(FaultOptions.of(kind).marked_kinds)
    return fault, mark, before


def _revert(harness: FaultHarness, fault: Fault, mark: Mark, before: Json) -> int:
    """Revert the fault, and return the number of API requests that were made before the revert.

    The caller uses this number to find the revert's own requests in ``world.asked()``. The ``_revert_*`` functions
    below follow the same convention.
    """
    del before
    revert_begins = len(harness.world.asked())
    harness.revert(fault, mark)
    return revert_begins


def _revert_with_others(harness: FaultHarness, fault: Fault, mark: Mark, before: Json) -> int:
    """Revert through ``revert_all``, as the agent and watchdog do when many faults of one kind end together."""
    del before
    revert_begins = len(harness.world.asked())
    revert_all = FaultOptions.of(harness.kind()).revert_all
    if revert_all:
        harness.settled(lambda: revert_all([(fault, mark)])[0])
    return revert_begins


def _revert_and_compare(harness: FaultHarness, fault: Fault, mark: Mark, before: Json) -> int:
    revert_begins = len(harness.world.asked())
    harness.restored(fault, mark, before, f"with {dict(harness.params)} on a {fault.target.kind}")
    return revert_begins


def _revert_without_mark(harness: FaultHarness, fault: Fault, mark: Mark, before: Json) -> int:
    """Remove the fault's mark (such as an annotation or tag) from the target, then try to revert the fault.

    This case is checked separately because a revert may need extra permissions when the mark is missing.
    """
    harness.world.strip(fault.target)
    return _revert(harness, fault, mark, before)  # may fail: the change might be another writer's
