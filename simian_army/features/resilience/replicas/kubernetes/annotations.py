"""Suggest the annotations with which scheduled tests cover what an attended test has found."""

from collections.abc import Iterator, Mapping

from simian_army.core.model.resilience.model import ResilienceReport
from simian_army.core.model.resilience.routes import REQUESTS
from simian_army.features.resilience.replicas.kubernetes.dependencies import Redirect
from simian_army.features.resilience.replicas.kubernetes.workload import Workload
from simian_army.platforms.kubernetes.service_address import REQUEST, is_path
from simian_army.platforms.kubernetes.services.declared_dependencies import DEPENDENCIES


def matching_annotations(
    workload: Workload, redirects: Mapping[str, Redirect], report: ResilienceReport
) -> Mapping[str, str]:
    """Return the annotations to set on the workload; none if the user has named everything that is tested.

    A probe's path is left out, because a scheduled test would take it for a route that does real work.
    """
    paths = [each for each in report.paths if each.source.kind not in ("annotation", "probe") and is_path(each.path)]
    # A name in a variable may be a coincidence, so a finished test must have reached the dependency.
    tested = [
        redirects[test.dependency]
        for number, test in enumerate(report.tests)
        if test.dependency and (test.facts or number >= report.finished)
    ]
    added = [each for each in tested if not each.problem and each.source.kind != "annotation"]
    if all(each.source.is_named for each in paths) and all(each.source.is_named for each in added):
        return {}
    listed = [*workload.listed(DEPENDENCIES), *(entry for each in added for entry in _entries(each))] if added else []
    values = {
        REQUEST: [each.path for each in paths[:1]],
        REQUESTS: [each.path for each in paths[1:]],
        DEPENDENCIES: [word for word in dict.fromkeys(listed) if word.isprintable()],
    }
    return {key: ", ".join(words) for key, words in values.items() if words}


def _entries(dependency: Redirect) -> Iterator[str]:
    yield from [f"{dependency.name}:{port}" for port in dependency.named_ports] or [dependency.name]
