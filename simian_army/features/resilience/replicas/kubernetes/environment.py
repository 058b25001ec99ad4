"""Set the environment variables with which owners switch off consumers and cron jobs in a test pod."""

import json
from collections.abc import Collection, Mapping

from simian_army.core.model.entities import Json
from simian_army.core.model.resilience.names import TEST_ENV, TEST_VARIABLE
from simian_army.core.util.errors import Refused
from simian_army.core.util.printed_commands import kubectl, setting
from simian_army.core.util.text import join_first, quoted
from simian_army.features.resilience.replicas.kubernetes.workload import Workload
from simian_army.platforms.kubernetes.objects.facts import at, items_at
from simian_army.platforms.kubernetes.objects.pod_states import containers_of

_EXAMPLE = '{"RUN_WORKERS": "false"}'


def annotated_variables(workload: Workload, allowed: Collection[str]) -> Mapping[str, str]:
    """Return the variables in the annotation of the workload, or else of its pod template.

    Raises:
        Refused: the annotation is missing or invalid, or sets a name that is not ``allowed``. Skipping a variable
            instead could leave a consumer running.
    """
    places = (at(each, "metadata.annotations") or {} for each in (workload.obj, workload.source, workload.template))
    annotation = next((str(each[TEST_ENV]) for each in places if TEST_ENV in each), None)
    if annotation is None:
        raise Refused(_ask_about_consumers(workload))
    variables = _parse(annotation)
    if forbidden := [quoted(name) for name in variables if name not in allowed]:
        raise Refused(
            f"the annotation {TEST_ENV} may not set {join_first(forbidden, 5)}; variables can run code, so check "
            f"that each name is safe, then allow it with {setting('resilience.allow_env', '--allow-env NAME')}"
        )
    return variables


def set_variables(pod: Json, annotated: Mapping[str, str]) -> None:
    """Set ``TEST_VARIABLE`` and the ``annotated`` variables in every container, replacing any other definitions."""
    variables = {**annotated, TEST_VARIABLE: "1"}
    for container in containers_of(pod):
        # Kubernetes would expand $(NAME), possibly to a secret, and reduces $$ to $.
        literal = [{"name": name, "value": value.replace("$", "$$")} for name, value in variables.items()]
        others = [each for each in items_at(container, "env") if each.get("name") not in variables]
        container["env"] = [*literal, *others]  # a variable can refer only to earlier ones


def _ask_about_consumers(workload: Workload) -> str:
    resource = "rollouts.argoproj.io" if workload.obj.get("kind") == "Rollout" else "deployment"
    name = at(workload.obj, "metadata.name")
    empty, with_switch = (
        kubectl("-n {} annotate {} {} {}", workload.namespace, resource, name, f"{TEST_ENV}={value}")
        for value in ("{}", _EXAMPLE)
    )
    return (
        f"the annotation {TEST_ENV} is missing. Does {name} consume from a queue or run scheduled jobs? A test pod "
        f"would take real jobs, and could lose them. If it does not, or if {TEST_VARIABLE}=1 switches that work off, "
        f"run `{empty}`. If another variable switches it off, name that variable, as in `{with_switch}`"
    )


def _parse(text: str) -> dict[str, str]:
    try:
        pairs = json.loads(text, object_pairs_hook=tuple)  # a dictionary would hide repeated names
    except ValueError, RecursionError:
        pairs = None
    if not isinstance(pairs, tuple):
        raise Refused(f"the annotation {TEST_ENV} is not a JSON object; use the format {_EXAMPLE}")
    variables: dict[str, str] = {}
    for name, value in pairs:
        subject = f"the annotation {TEST_ENV} sets {quoted(name)}"
        if name == TEST_VARIABLE:
            raise Refused(f"{subject}, which is always 1 in a test pod; remove that entry")
        if name in variables:
            raise Refused(f"{subject} twice; remove one entry")
        if not (isinstance(value, str) and value.isprintable()):
            raise Refused(f'{subject} to an invalid value; use one line of text in double quotes, such as "false"')
        variables[name] = value
    return variables
