"""Check that the admission policy which restricts operators is in force in this pod's namespace."""

from contextlib import closing
from functools import partial

from simian_army.core.model.restricted_operators import POLICY_CHECK_POD, POLICY_DENIAL
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import Gone, Refused, SimianError
from simian_army.core.util.threads import in_background
from simian_army.platforms.kubernetes.api.auth import login
from simian_army.platforms.kubernetes.api.client import KubernetesClient
from simian_army.platforms.kubernetes.api.kinds import POD
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.api.settings import IN_CLUSTER, ClusterSettings, own_namespace

TIMEOUT = 10.0
"""Seconds to wait for the check, which includes importing the Kubernetes client in a pod that may be short of CPU."""

TIMEOUT_TO_STOP = 1.0
"""Seconds that a halt or a revert waits for the check. After that, it goes ahead under a self-declared name."""


def find_policy_problem(*, is_stopping: bool = False) -> str:
    """Return why the policy cannot be seen in force, or an empty string if it is."""
    timeout = TIMEOUT_TO_STOP if is_stopping else TIMEOUT
    try:
        return in_background(_provoke_denial).result(timeout)
    except TimeoutError:
        return f"the API server did not respond within {timeout:g} s"


def _provoke_denial() -> str:
    """Request an exec that only our policy denies. Admission precedes the search for the pod, and follows RBAC."""
    call = Call("create", POD, own_namespace(), POLICY_CHECK_POD, "exec", (("command", "true"), ("stdout", "true")))
    # This pod's own API server admitted the session, whichever cluster the configuration names.
    settings = ClusterSettings(context=IN_CLUSTER)
    try:
        with closing(KubernetesClient(partial(login, settings), TIMEOUT, SystemClock())) as client:
            client.act(call)
    except Gone:
        pass
    except SimianError as error:
        is_our_denial = isinstance(error, Refused) and POLICY_DENIAL in str(error)
        return "" if is_our_denial else str(error)
    return "the API server admitted an exec that the policy denies, so the policy or its binding is missing"
