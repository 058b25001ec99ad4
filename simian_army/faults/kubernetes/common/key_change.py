"""Compute the new value for one key of a ConfigMap or Secret from a fault's parameters."""

import base64
import re
from datetime import timedelta

from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.model.entities import Fault, Json, Selector
from simian_army.core.model.kubernetes.pods import ALL_KEYS, MOUNTED_KEYS
from simian_army.core.model.params import Param, read_params
from simian_army.core.util.errors import Refused
from simian_army.faults.kubernetes.common.field_change import FieldChange, SettingFault
from simian_army.faults.kubernetes.common.objects import value_at
from simian_army.faults.kubernetes.common.pods import pods_using
from simian_army.faults.kubernetes.common.text_merge import UNKNOWN_HOST, revert_lines

MOUNT_UPDATE = timedelta(minutes=2)
"""How long a mounted file may keep its old contents: the kubelet's sync period, plus the age of its cache."""

KEY = Param(str, "the key to change", required=True)
VALUE = Param(str, "the new value; used with `change: set`", admin_only=True)
CHANGE = Param(
    str,
    "how to change the key; defaults to `set` if `value` is given, and to `empty` otherwise",
    choices=("set", "remove", "empty"),
)


class KeyChange(FieldChange):
    """A change to one key of a ConfigMap or Secret.

    The key's value may be the contents of a whole file. ``encoded`` is True if the value is base64-encoded.
    """

    encoded: bool = False

    def without_our_part(self, value: str) -> str | None:
        if not value:  # emptying a key is as deliberate as removing it
            return value
        merged = revert_lines(self.text(self.before), self.text(self.after), self.text(value))
        if merged == self.text(value):
            return value
        return base64.b64encode(merged.encode("latin-1")).decode() if self.encoded and merged is not None else merged

    def text(self, value: str | None) -> str:
        """Return a ConfigMap or Secret value as text, or an empty string if ``value`` is None (a missing key).

        Base64 values are decoded as Latin-1, which preserves every byte of a binary value.
        """
        return base64.b64decode(value or "").decode("latin-1") if self.encoded else value or ""


class KeyFault(SettingFault):
    """Base class for faults that change one key in a ConfigMap or Secret."""

    def pass_criteria(self, fault: Fault) -> PassCriteria:
        """A mounted file reaches running pods, which may rightly ignore it. A variable reaches only new containers."""
        keys = {ALL_KEYS, fault.params.get("key")}
        is_mounted = any(keys.intersection(pod.facts.get(MOUNTED_KEYS, ())) for pod in fault.others)
        return PassCriteria(
            target=("probe",),
            affected=("route", "pod unready", "new container"),
            callers=("measured",),
            if_unfelt="passed" if is_mounted and fault.hold >= MOUNT_UPDATE else "inconclusive",
            advice="delete one of a consumer's pods during the fault, so that its replacement reads the value",
            lead_in=MOUNT_UPDATE.total_seconds() if is_mounted else 0.0,
        )

    def blast_radius(self, fault: Fault) -> Selector | None:
        """Return a selector for every pod that uses the target."""
        return pods_using(fault.target)

    @staticmethod
    def check_params(fault: Fault) -> None:
        """Check that the ``value`` parameter is given with ``change: set``, and not with any other ``change``."""
        change_param(fault)

    def read_key(self, fault: Fault) -> str:
        """Return the ``key`` parameter.

        Raises:
            Refused: a parameter is invalid.
        """
        params = read_params(fault, self.params)
        self.check_params(fault)
        return str(params["key"])


def expect_mutable(fault: Fault, obj: Json) -> None:
    """Check that a ConfigMap or Secret is mutable.

    Raises:
        Refused: the ConfigMap or Secret is immutable.
    """
    if value_at(obj, ("immutable",)) is True:
        raise Refused(f"{fault.target} is immutable, so it cannot be changed without being recreated")


def change_param(fault: Fault) -> str:
    """Return the ``change`` parameter. It defaults to ``set`` if ``value`` is given, and to ``empty`` otherwise.

    Raises:
        Refused: ``value`` is missing for ``change: set``, or is given for any other change.
    """
    value = fault.params.get("value")
    change = str(fault.params.get("change") or ("empty" if value is None else "set"))
    if (change == "set") is (value is None):
        raise Refused(
            f"{fault.kind}: `value` is {'required' if value is None else 'not allowed'} with `change: {change}`"
        )
    return change


def changed_value(fault: Fault, before: str, *, encoded: bool = False) -> str | None:
    """Compute the key's new value from the ``change`` and ``value`` parameters; None removes the key.

    Set ``encoded`` for base64 values, as in Secrets and ``binaryData``. Such values do not support ``change: dns``.

    Raises:
        Refused: the parameters conflict, or the value would not change.
    """
    change = change_param(fault)
    if change == "remove":
        return None
    if encoded and change == "dns":
        raise Refused(f"{fault.target}: `change: dns` works only on plain-text values; use `set`, `remove` or `empty`")
    after = _replace_hosts(fault, before) if change == "dns" else str(fault.params.get("value") or "")
    if encoded:
        after = base64.b64encode(after.encode()).decode()
    if after == before:
        raise Refused(f"{fault.target}: the key already has the requested value, so nothing would change")
    return after


_LABEL = r"[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?"
_HOST = rf"(?:{_LABEL}\.)*[A-Za-z](?:[A-Za-z0-9-]*[A-Za-z0-9])?"  # if the last label is a number, it is an IP address
_HOST_IN_URL = re.compile(rf"(?P<before>//(?:[^\s/@]*@)?){_HOST}\.?(?![A-Za-z0-9-]|\.[A-Za-z0-9])")
_HOST_WITH_PORT = re.compile(rf"(?P<before>(?<![A-Za-z0-9./@-])){_HOST}(?=:[0-9]{{1,5}}(?![0-9A-Za-z]))")
_HOST_LIST = re.compile(rf"{_HOST}(?:[,\s]+{_HOST})*")


def _replace_hosts(fault: Fault, text: str) -> str:
    """Return the text with every host name replaced by one that does not exist."""
    replaced = text
    count = 0
    for pattern in (_HOST_IN_URL, _HOST_WITH_PORT):
        replaced, found = pattern.subn(rf"\g<before>{UNKNOWN_HOST}", replaced)
        count += found
    if not count and _HOST_LIST.fullmatch(text.strip()):
        replaced, count = re.subn(r"[^,\s]+", UNKNOWN_HOST, text)
    if not count:
        raise Refused(f"{fault.target}: `change: dns` requires a value that contains a URL, HOST:PORT or host list")
    return replaced
