"""Give Kubernetes faults their marks, commands in containers, and the settings of their helper pods."""

from collections.abc import Sequence
from contextlib import suppress

from simian_army.core.evidence.packets import InjectorSettings
from simian_army.core.fault_options import Permission
from simian_army.core.model import marks
from simian_army.core.model.entities import Json, Mark, Target
from simian_army.core.model.marks import signed_target_id
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.plugins.ports.kubernetes import CommandResult, ExtensionService, ProxyPodSettings
from simian_army.core.util.errors import Forbidden, Lacking
from simian_army.core.util.values import replace
from simian_army.platforms.kubernetes.api.kinds import find_kind
from simian_army.platforms.kubernetes.api.request import Call
from simian_army.platforms.kubernetes.cluster_objects import DRY_RUN, ClusterObjects, patch_call
from simian_army.platforms.kubernetes.objects.cluster_addresses import inside_addresses
from simian_army.platforms.kubernetes.pods.pod_reads import PodReads
from simian_army.platforms.kubernetes.records import marks as kubernetes_marks
from simian_army.platforms.kubernetes.records.own_objects import OwnSecrets
from simian_army.platforms.kubernetes.rights.checks import Checks

NO_EXEC = (
    "running commands in containers is disabled; set platforms.kubernetes.exec: true, and grant access to pods/exec "
    "(for container-crash, pods/ephemeralcontainers)"
)

NO_SIDECAR = (
    "no image is configured for proxy pods and crashes; set platforms.kubernetes.proxy_pods.sidecar to your "
    "Simian Army image, for example registry.example.com/simian-army:VERSION"
)

NO_INJECTOR = (
    "packet faults need privileged injector pods, which are disabled; the platform team can allow them with "
    "platforms.kubernetes.injector.namespace"
)

EMBEDDED_SIDECAR = "simian-army:embedded"
"""A placeholder for the sidecar image in the embedded cluster, which runs no containers."""


LONGEST_LOG_LINE = 10_000
"""The maximum number of bytes read from one log line."""


class FaultPorts(ClusterObjects):
    """Implements the interfaces in core/plugins/ports/kubernetes.py that faults use."""

    def last_log_line(self, pod: Target, container: str) -> str:
        query = (("container", container), ("tailLines", "1"), ("limitBytes", str(LONGEST_LOG_LINE)))
        call = Call("get", find_kind(pod.kind), pod.scope, pod.name, "log", query=query)
        return self.client.read(call).decode(errors="replace").strip()

    @property
    def _sidecar(self) -> str:
        return self.settings.proxy_pods.sidecar or (EMBEDDED_SIDECAR if self.settings.embedded else "")

    def inside_addresses(self) -> list[str]:
        own = self.settings.own
        namespaces = set(filter(None, (own.lease, own.halt, own.records, own.home)))
        return inside_addresses(self, namespaces, self.client.host)

    def hog_image(self) -> str:
        return self.settings.hog_image

    def proxy_pod_settings(self) -> ProxyPodSettings:
        if not self._sidecar:
            raise Lacking(NO_SIDECAR)
        return replace(self.settings.proxy_pods, sidecar=self._sidecar)

    def injector_settings(self) -> InjectorSettings:
        if problem := self._injector_problem():
            raise Lacking(problem)
        return self.settings.injector

    def _injector_problem(self) -> str:
        if not self.settings.injector.namespace:
            return NO_INJECTOR
        return "" if self._sidecar else NO_SIDECAR

    def pod_reads(self) -> PodReads:
        return PodReads(self.finder.lists)

    def resilience_settings(self) -> ResilienceSettings:
        return self.settings.resilience

    def config_maps(self, scope: str, names: Sequence[str]) -> dict[str, Json | Forbidden]:
        if self.settings.search_configmaps and names:  # this setting's RBAC rule allows list, but not get
            with suppress(Forbidden):
                listed = {each["metadata"]["name"]: each for each in self.list_namespace("configmap", scope)}
                return {name: listed[name].get("data") or {} for name in names if name in listed}
        found: dict[str, Json | Forbidden] = {}
        for name in () if self.settings.search_configmaps is False else names:
            try:
                if obj := self.find_by_name("configmap", scope, name):
                    found[name] = obj.get("data") or {}
            except Forbidden as error:
                found[name] = error
        return found

    def missing_permissions(
        self, scope: str, needed: Sequence[Permission], everywhere: Sequence[Permission]
    ) -> list[str]:
        return Checks(self.client).missing(scope, needed, everywhere)

    def check_exec_enabled(self) -> None:
        if not self.settings.exec:
            raise Lacking(NO_EXEC)

    def run(self, target: Target, container: str, argv: Sequence[str], seconds: float) -> CommandResult:
        from simian_army.platforms.kubernetes.api.exec import run

        self.check_exec_enabled()
        return run(self.client, target, container, argv, seconds)

    def add_ephemeral_container(self, target: Target, pod: Json, container: Json) -> None:
        self.check_exec_enabled()
        self._change(_ephemeral_call(target, pod, container, kubernetes_marks.same_version(pod)))

    def try_ephemeral_container(self, target: Target, pod: Json, container: Json) -> None:
        self._try(replace(_ephemeral_call(target, pod, container), query=DRY_RUN))

    def extension_services(self) -> Sequence[ExtensionService]:
        return self.extensions.services()

    def secrets(self) -> OwnSecrets:
        return OwnSecrets(self.finder.lists)

    def mark(self, obj: Json, mark: Mark) -> list[Json]:
        return kubernetes_marks.add_mark(obj, mark)

    def unmark(self, obj: Json, mark: Mark) -> list[Json]:
        return kubernetes_marks.remove_mark(
            obj, mark, lambda present: self._is_genuine(present, obj["metadata"]["uid"], kubernetes_marks.place_of(obj))
        )

    def _is_genuine(self, mark: Mark, uid: str, place: str) -> bool:
        return marks.verify_for_id(self.settings.key, mark, signed_target_id(mark, uid, place), self.settings.fleet)


def _ephemeral_call(target: Target, pod: Json, container: Json, *preconditions: Json) -> Call:
    containers = [*(pod["spec"].get("ephemeralContainers") or ()), container]
    add = {"op": "add", "path": "/spec/ephemeralContainers", "value": containers}
    return replace(patch_call(target, [*preconditions, add]), sub="ephemeralcontainers")
