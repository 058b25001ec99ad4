"""A fault that disconnects a Service from its pods, by adding a label that no pod has to its selector."""

from collections.abc import Sequence

from simian_army import Conflict, Evidence, Fault, Gone, KubernetesPort, Mark, Refused, Selector

LABEL = "example.com/cut"
VALUE = "no-pod-has-this"
LABEL_PATH = "/spec/selector/example.com~1cut"
HELD = "simian-army/held"  # the label on every object that has an active fault
NONE: dict[str, str] = {}


class ServiceCut:
    """Add a label to a Service's selector. The revert removes the label, unless another user has changed it."""

    name = "service-cut"
    platform = "kubernetes"
    target_kind = "service"
    reversible = True
    replaces = False
    unavailable = "nobody"
    restores = ("spec.selector",)
    params = NONE
    undo = NONE
    without_agent = "it stays until an agent starts, or until `simian revert --all`"
    permissions = (*((verb, "", "services", "") for verb in ("get", "list", "patch")), ("list", "", "pods", ""))
    revert_permissions: Sequence[tuple[str, ...]] = (("get", "", "services", ""), ("patch", "", "services", ""))

    def __init__(self, port: KubernetesPort) -> None:
        self.port = port

    def blast_radius(self, fault: Fault) -> Selector:
        """Return the other affected targets: any pod in the namespace may call the Service."""
        return Selector("pod", scopes=(fault.target.scope,))

    def prepare(self, fault: Fault) -> dict[str, str]:
        """Check the Service and return the undo data. It is empty, because the revert only removes our label."""
        self.read_service(fault)
        return {}

    def inject(self, fault: Fault, mark: Mark) -> None:
        """Write the mark and the label in one request, so that a crash never leaves one without the other."""
        service = self.read_service(fault)
        add_label = {"op": "add", "path": LABEL_PATH, "value": VALUE}
        self.port.patch(fault.target, [*self.port.mark(service, mark), add_label])

    def observe(self, fault: Fault) -> Evidence:
        """Return whether the Service is currently disconnected from its pods."""
        return Evidence(selector_of(self.port.get(fault.target)).get(LABEL) == VALUE, "read spec.selector")

    def revert(self, fault: Fault, mark: Mark) -> Evidence:
        """Remove the mark, and the label if its value is still ours.

        A missing mark does not prove that the fault is over. Only this fault writes this label, so it is removed even
        then. If a person could have made the same change, leave it and return ``holds=False``.
        """
        for _ in range(5):
            service = self.port.get(fault.target)
            if service is None:
                return Evidence(holds=True, detail="the Service is gone")
            remove_mark = self.port.unmark(service, mark)
            is_cut = selector_of(service).get(LABEL) == VALUE
            if not remove_mark and (not is_cut or HELD in (service["metadata"].get("labels") or {})):
                # A later run may have its own fault here.
                return Evidence(holds=True, detail="no changes from this run remain")
            same = {"op": "test", "path": "/metadata/resourceVersion", "value": service["metadata"]["resourceVersion"]}
            remove_label = [same, {"op": "remove", "path": LABEL_PATH}] if is_cut else []
            try:
                self.port.patch(fault.target, [*remove_mark, *remove_label])
            except Conflict, Gone:
                continue  # the Service changed after we read it
            if not is_cut:
                return Evidence(holds=True, detail="another user changed the selector; their change was kept")
            # the next iteration reads the Service again, to verify that the mark and the label are gone
        return Evidence(holds=False, detail="the Service changed during each of 5 attempts: try again")

    def read_service(self, fault: Fault) -> dict[str, object]:
        """Return the Service. Raise `Refused` if it is missing, has no selector, or already has this fault."""
        service = self.port.get(fault.target)
        if service is None or not selector_of(service) or LABEL in selector_of(service):
            raise Refused(f"{fault.target} does not exist, has no selector, or already has this fault")
        return service


def selector_of(service: object) -> dict[str, str]:
    """Return the selector of a Service; empty if the Service is gone."""
    spec = service.get("spec") if isinstance(service, dict) else None
    return spec.get("selector") or {} if isinstance(spec, dict) else {}
