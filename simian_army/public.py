"""The public API of ``simian_army``, for use by plug-ins."""

import simian_army.copies as copies  # noqa: PLR0402 - a `from` would ask the package for its public names again
from simian_army.core.events.attempts import Attempt
from simian_army.core.events.event import AuditEvent, Phase
from simian_army.core.evidence.pass_criteria import PassCriteria
from simian_army.core.fault_options import EndsAlone
from simian_army.core.model.entities import (
    Decision,
    Evidence,
    Fault,
    Finding,
    Fix,
    Halt,
    Health,
    Identity,
    Json,
    Level,
    Mark,
    Needs,
    Pace,
    Selector,
    Target,
)
from simian_army.core.model.params import Param, read_params
from simian_army.core.model.targets import annotation_key
from simian_army.core.plugins.ports.aws import AwsPort
from simian_army.core.plugins.ports.kubernetes import KubernetesNearPort, KubernetesPort
from simian_army.core.plugins.ports.toxiproxy import ToxiproxyPort
from simian_army.core.plugins.protocols import FaultKind, Guard, Monkey, Notice, Notifier, Platform, Scene
from simian_army.core.util.errors import Conflict, Forbidden, Gone, PlatformError, Refused, SimianError, Unknown

Verdict = Decision  # the released name of a guard's decision

__all__ = [
    "Attempt",
    "AuditEvent",
    "AwsPort",
    "Conflict",
    "EndsAlone",
    "Evidence",
    "Fault",
    "FaultKind",
    "Finding",
    "Fix",
    "Forbidden",
    "Gone",
    "Guard",
    "Halt",
    "Health",
    "Identity",
    "Json",
    "KubernetesNearPort",
    "KubernetesPort",
    "Level",
    "Mark",
    "Monkey",
    "Needs",
    "Notice",
    "Notifier",
    "Pace",
    "Param",
    "PassCriteria",
    "Phase",
    "Platform",
    "PlatformError",
    "Refused",
    "Scene",
    "Selector",
    "SimianError",
    "Target",
    "ToxiproxyPort",
    "Unknown",
    "Verdict",
    "annotation_key",
    "copies",
    "read_params",
]
