"""The Kubernetes operations available to faults, guards and the agent, with one small protocol per purpose.

Every request has a time limit. Mutating requests are sent once and never retried.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from types import MappingProxyType
from typing import Any, Protocol

from simian_army.core.evidence.packets import InjectorSettings
from simian_army.core.fault_options import Permission
from simian_army.core.model.entities import Json, Mark, Selector, Target
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.model.targets import ObjectReference
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import Forbidden, PlatformError, SimianError
from simian_army.core.util.patterns import matches_patterns
from simian_army.core.util.values import Value

# For faults


class KubernetesPort(Protocol):
    """The interface for reading and modifying individual Kubernetes objects.

    Writes check the target's UID, so they never affect a recreated object with the same name.

    Any method may raise ``Forbidden``, ``Gone``, ``Conflict`` or ``PlatformError``. A write may also raise ``Refused``
    if a PodDisruptionBudget or the server's rate limit blocks it, or ``Unknown`` if there is no response.
    """

    def get(self, target: Target) -> dict[str, Any] | None:
        """Return the object as JSON, or None if it was deleted or has been recreated with a different UID."""
        ...

    def evict(self, target: Target, grace: int | None = None) -> None:
        """Evict a pod, respecting PodDisruptionBudgets. ``grace`` is in seconds; None uses the pod's own setting.

        Raises:
            EvictionRefused: a webhook refused. If ``inject`` lets this error pass, its fault counts as injected.
        """
        ...

    def delete(self, target: Target, grace: int | None = None, version: str = "") -> None:
        """Delete the object. If ``version`` is given, it must match the object's resourceVersion."""
        ...

    def patch(self, target: Target, operations: Sequence[Json]) -> dict[str, Any]:
        """Apply a JSON Patch (RFC 6902), and return the changed object.

        Raises:
            Conflict: a ``test`` operation failed, and nothing was changed.
        """
        ...

    def try_patch(self, target: Target, operations: Sequence[Json]) -> None:
        """Check with a server-side dry run that this patch would be accepted.

        The check is silently skipped if we lack permission to patch the object or a webhook does not support dry runs.

        Raises:
            Refused: the patch would be rejected, for example by a webhook or policy.
        """
        ...

    def mark(self, obj: Json, mark: Mark) -> list[Json]:
        """Return the JSON Patch that adds a fault's mark (a label and annotations) to an object that was just read.

        The patch fails if the object has changed since it was read, for example because another mark was added.
        """
        ...

    def unmark(self, obj: Json, mark: Mark) -> list[Json]:
        """Return the JSON Patch that removes a fault's mark from an object.

        The patch is empty if the object has no mark, or has one from a different run.
        """
        ...


class KubernetesBatchPort(KubernetesPort, Protocol):
    """Reads and changes objects in batches."""

    @property
    def clock(self) -> Clock:
        """The clock of this process."""
        ...

    def patch_all(
        self, wishes: Sequence[tuple[Target, Sequence[Json]]]
    ) -> Sequence[dict[str, Any] | SimianError | None]:
        """Patch several objects in parallel.

        ``wishes`` is a sequence of ``(target, JSON Patch operations)`` pairs.

        For each target, return the changed object, the error that ``patch`` would raise, or None if the request was not
        sent because the earlier requests had already taken 10 s.
        """
        ...

    def listed(
        self, kind: str, labels: str = "", fields: Sequence[tuple[str, str]] = ()
    ) -> Mapping[str, dict[str, Any]]:
        """Return the objects of a cluster-scoped kind that match the label and field selectors, keyed by UID."""
        ...


class KubernetesNearPort(KubernetesPort, Protocol):
    """A ``KubernetesPort`` that can also list the objects in a target's namespace."""

    def list_namespace(self, kind: str, scope: str, labels: str = "") -> Sequence[dict[str, Any]]:
        """Return all objects of a kind in one namespace that match a label query."""
        ...


class KubernetesServicePort(KubernetesNearPort, Protocol):
    """Extends the Kubernetes interface with methods for finding the objects that use a Service."""

    def list_each(self, kinds: Sequence[str], scope: str) -> Mapping[str, Sequence[dict[str, Any]] | PlatformError]:
        """Return all objects of each kind in one namespace, or in all namespaces if ``scope`` is empty.

        Kinds are named as in RBAC, such as ``ingresses.networking.k8s.io``. The result maps each kind to its objects,
        to an empty list if the cluster does not serve that kind, or to a ``PlatformError`` if the list request fails.
        ``managedFields`` are omitted.
        """
        ...

    def extension_services(self) -> Sequence[ExtensionService]:
        """Return the Services behind admission webhooks, API services and CRD conversion webhooks.

        Raises:
            Forbidden, PlatformError: the webhooks, API services or CRDs cannot be listed.
        """
        ...


class KubernetesEvictPort(KubernetesBatchPort, Protocol):
    """A Kubernetes client interface with additional methods to find pods and evict them in bulk."""

    def find(self, selector: Selector) -> Sequence[Target]:
        """Return all targets that match the selector, as ``Platform.find`` does."""
        ...

    def evict_all(self, pods: Sequence[Target], grace: int | None, ends: datetime) -> Sequence[SimianError | None]:
        """Evict several pods in parallel. For each pod, return None on success, or the error that ``evict`` raises.

        No more eviction requests are sent once the deadline ``ends`` has passed, the batch has taken too long, the
        agent is about to lose its lease, or a halt or blackout begins. The remaining pods get a ``Refused`` error.
        """
        ...


class KubernetesCreatePort(KubernetesNearPort, Protocol):
    """A Kubernetes client interface that extends ``KubernetesNearPort`` with methods for creating objects."""

    def create(self, kind: str, obj: Json) -> dict[str, Any]:
        """Create an object in the namespace given in its metadata, and return it.

        Raises:
            Conflict: an object with that name exists, so nothing was created.
        """
        ...

    def try_create(self, kind: str, obj: Json) -> None:
        """Use a server-side dry run, as ``try_patch`` does, to check that this object can be created.

        Raises:
            Refused: the object would be rejected, for example by a quota or policy.
        """
        ...

    def find_by_name(self, kind: str, scope: str, name: str) -> dict[str, Any] | None:
        """Return the object with this name, regardless of its UID, or None if it does not exist."""
        ...


HOG_IMAGE = "busybox:1.37"


class KubernetesHogPort(KubernetesCreatePort, Protocol):
    """Also provides the image for pods that consume CPU or memory."""

    def hog_image(self) -> str:
        """Return the image to use if the fault names none."""
        ...


TOXIPROXY = "ghcr.io/shopify/toxiproxy:2.12.0@sha256:9378ed52a28bc50edc1350f936f518f31fa95f0d15917d6eb40b8e376d1a214e"


class ProxyPodSettings(Value):
    """The settings for proxy pods, which latency faults create to route traffic through toxiproxy.

    - ``sidecar``, ``toxiproxy``: the images, with tag or digest.
    - ``pull_secrets``: the names of the image pull Secrets.
    - ``hosts``: patterns for the external hosts that may be slowed down.
    - ``labels``: the labels that the configuration adds to every object that we create.
    """

    sidecar: str = ""
    toxiproxy: str = TOXIPROXY
    pull_secrets: tuple[str, ...] = ()
    hosts: tuple[str, ...] = ()
    labels: Mapping[str, str] = MappingProxyType({})

    def allows(self, host: str) -> bool:
        """Return True if the settings allow faults on traffic to this external host."""
        return bool(self.hosts) and matches_patterns(host.lower().rstrip("."), self.hosts)


class KubernetesProxyPodPort(KubernetesCreatePort, KubernetesBatchPort, KubernetesServicePort, Protocol):
    """The interface through which a fault accesses Kubernetes, extended with methods for running proxy pods."""

    def reason_to_stop(self) -> str:
        """Return why ``may_go_on`` is False, or an empty string if it is True."""
        ...

    def may_go_on(self) -> bool:
        """Return True if the agent is the leader and is not stopping, and no halt or blackout is active."""
        ...

    def last_log_line(self, pod: Target, container: str) -> str:
        """Return the last line that a container has logged; empty if it has logged nothing."""
        ...

    def inside_addresses(self) -> Sequence[str]:
        """Return the IP addresses and networks that count as internal to the cluster.

        They cover the API server, the nodes, the pods and Simian Army itself.
        """
        ...

    def proxy_pod_settings(self) -> ProxyPodSettings:
        """Return the settings for proxy pods.

        Raises:
            Refused: the sidecar image is not configured.
        """
        ...


class KubernetesInjectorPort(KubernetesProxyPodPort, Protocol):
    """Also runs injector pods, which use the same image as the proxy pods."""

    def injector_settings(self) -> InjectorSettings:
        """Return the settings for injector pods, or raise ``Refused`` if they are disabled."""
        ...


class PodReadPort(Protocol):
    """Reads the log, the Events and the state changes of a single pod."""

    def log_lines(self, pod: Target, container: str, count: int) -> Sequence[bytes]:
        """Return the last ``count`` lines of a container's log."""
        ...

    def events(self, pod: Target) -> Sequence[dict[str, Any]]:
        """Return the pod's Events."""
        ...

    def watch(self, pod: Target, version: str, seconds: int) -> Iterator[dict[str, Any]]:
        """Watch the pod from resourceVersion ``version``, and yield the Pod object each time it changes.

        The watch ends when the pod no longer exists or ``seconds`` have passed.
        """
        ...


class KubernetesResiliencePort(KubernetesCreatePort, KubernetesServicePort, Protocol):
    """The Kubernetes operations that resilience tests need in order to run their test pods."""

    @property
    def clock(self) -> Clock:
        """The clock that times the resilience tests."""
        ...

    def admit(self, kind: str, obj: Json) -> dict[str, Any] | None:
        """Like ``try_create``, but return the object as the server would store it; None if the check was skipped."""
        ...

    def listed(
        self, kind: str, labels: str = "", fields: Sequence[tuple[str, str]] = (), scope: str = ""
    ) -> Mapping[str, dict[str, Any]]:
        """Return the objects that match the label and field selectors, keyed by UID. ``scope`` is their namespace."""
        ...

    def find(self, selector: Selector) -> Sequence[Target]:
        """Return all targets that match the selector, as ``Platform.find`` does."""
        ...

    def pod_reads(self) -> PodReadPort:
        """Return a client that reads a pod's log and Events, and watches the pod for changes."""
        ...

    def resilience_settings(self) -> ResilienceSettings:
        """Return the settings for test pods."""
        ...

    def config_maps(self, scope: str, names: Sequence[str]) -> Mapping[str, Json | Forbidden]:
        """Return the data of the named ConfigMaps that exist, or the error for one that we may not read, by name.

        The result is empty if the ``search_configmaps`` setting is false.
        """
        ...

    def missing_permissions(
        self, scope: str, needed: Sequence[Permission], everywhere: Sequence[Permission]
    ) -> Sequence[str]:
        """Check the RBAC permissions in ``needed``, and return a description of each one that is missing.

        Permissions are checked in ``scope``, except that those also listed in ``everywhere`` are checked cluster-wide.
        """
        ...


class CommandResult(Value):
    """The result of a command in a container: its exit code (None if unknown) and a human-readable description."""

    code: int | None
    detail: str


class KubernetesExecPort(KubernetesPort, Protocol):
    """A ``KubernetesPort`` that can also run commands in containers, if the configuration allows it."""

    def check_exec_enabled(self) -> None:
        """Check that the configuration allows faults to run commands in containers.

        Raises:
            Refused: command execution is disabled.
        """
        ...

    def run(self, target: Target, container: str, argv: Sequence[str], seconds: float) -> CommandResult:
        """Run a command in one of the pod's containers, discarding its output.

        The exec API identifies the pod by name, not by UID, so it could reach a replacement pod with the same name. To
        guard against that, read the pod immediately before calling this method.

        Raises:
            Refused: the configuration does not allow running commands, or the command could not be started.
            Unknown: the command did not finish within ``seconds``, or its result is unknown.
        """
        ...


class KubernetesEphemeralPort(KubernetesExecPort, KubernetesProxyPodPort, Protocol):
    """Runs our image in a pod, as an ephemeral container. The configuration must allow commands in containers."""

    def add_ephemeral_container(self, target: Target, pod: Json, container: Json) -> None:
        """Add a container, which can never be removed. Raise ``Conflict`` if ``pod`` has changed since it was read."""
        ...

    def try_ephemeral_container(self, target: Target, pod: Json, container: Json) -> None:
        """Use a server-side dry run, as ``try_patch`` does, to check that this container can be added."""
        ...


class ObjectEvent(Value):
    """A Kubernetes Event. ``about`` is the involved object, whose `kubectl describe` output shows the Event.

    ``name`` uniquely identifies the Event. ``reason`` is a CamelCase word. ``reporter`` names the fleet.
    """

    name: str
    about: ObjectReference
    reason: str
    message: str
    at: datetime
    reporter: str
    is_warning: bool = False


class SecretsPort(Protocol):
    """Reads and writes Secrets.

    Any method may raise ``Forbidden`` or ``PlatformError``. Writes may also raise ``Conflict`` or ``Unknown``, and all
    writes except deletes may raise ``Refused``.
    """

    def get_secret(self, namespace: str, name: str) -> dict[str, Any] | None:
        """Return a Secret as JSON, or None if it does not exist."""
        ...

    def list_secrets(self, namespace: str, labels: str) -> list[dict[str, Any]]:
        """Return all Secrets that match a label query."""
        ...

    def create_secret(self, namespace: str, secret: Json) -> None:
        """Create a Secret. Raise ``Conflict`` if one with the same name already exists."""
        ...

    def patch_secret(self, namespace: str, name: str, change: Json) -> None:
        """Apply a merge patch (RFC 7396) to a Secret, raising ``Gone`` if the Secret does not exist."""
        ...

    def delete_secret(self, namespace: str, name: str) -> None:
        """Delete a Secret if it exists."""
        ...


class KubernetesSecretPort(KubernetesPort, Protocol):
    """Extends the ``KubernetesPort`` interface with read and write access to Secrets in any namespace."""

    def secrets(self) -> SecretsPort:
        """Return the interface for reading and writing Secrets."""
        ...


class ExtensionService(Value):
    """A Service that the API server calls. ``used_by`` is the webhook, API service or CRD that refers to it."""

    used_by: str
    scope: str
    name: str

    def __str__(self) -> str:
        """Return a description such as ``service shop/policy (validating webhook shop-policy)``."""
        return f"service {self.scope}/{self.name} ({self.used_by})"


class PolicyViolation(Value):
    """A policy violation from a policy report. If ``name`` is empty, the offending object is unknown.

    ``policy`` starts with the tool's name, as in ``kyverno/require-probes``. ``result`` is ``fail`` or ``warn``.
    """

    scope: str
    kind: str
    name: str
    policy: str
    result: str
    message: str
