"""A restricted fleet in the shop, its admission policy, and its users."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from simian_army.core.model.restricted_operators import POLICY_CHECK_POD, POLICY_DENIAL
from simian_army.core.util.remote_user import RemoteUser, set_remote_user
from simian_army.platforms.kubernetes.rights import operator_policy
from tests.stories.shop import Shop
from tools.cluster.waiting import BUSY
from tools.command import Done, run_simian

RESTRICTED = "operators: {restricted: true}"
FAULTS = "faults: [pod-delete, pod-failure, config-fault, dns-fault, node-cordon]"

DENIAL = f"ValidatingAdmissionPolicy 'a' with binding 'a' denied request: the policy is in force ({POLICY_DENIAL})"
"""The API server's message for the check of the policy. `tests/helm/test_operators_real.py` uses the real one."""


def restrict(shop: Shop, *monkeys: str, by_hand: str = FAULTS, more: str = "") -> None:
    shop.configure(*monkeys, safety=f"by_hand: {{{by_hand}}}", more=f"{RESTRICTED}\n{more}")


@contextmanager
def policy(shop: Shop, code: int = 422, message: str = DENIAL) -> Iterator[None]:
    """Let the shop's API server be this pod's own, and answer the check of the policy."""
    with shop.refusing(f"{POLICY_CHECK_POD}/exec", code=code, message=message), pytest.MonkeyPatch.context() as patch:
        patch.setattr(operator_policy, "IN_CLUSTER", "here")
        patch.setattr(operator_policy, "own_namespace", lambda: "simian-army")
        patch.setattr(operator_policy, "TIMEOUT_TO_STOP", BUSY)
        yield


@contextmanager
def session_of(name: str, *, is_verified: bool = True, files: dict[str, bytes] | None = None) -> Iterator[None]:
    """Run the block as a restricted session does."""
    set_remote_user(RemoteUser(name, (), False, files or {}, lambda _path, _text: None, True, is_verified))
    try:
        yield
    finally:
        set_remote_user(None)


def as_operator(shop: Shop, name: str, *words: str, is_verified: bool = True, day: str = "", typed: str = "") -> Done:
    """Run a command in this process, as an operator who has sent the file ``day.yaml``."""
    with session_of(name, is_verified=is_verified, files={"day.yaml": day.encode()}):
        return run_simian(*words, cwd=shop.folder, typed=typed)
