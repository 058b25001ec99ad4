"""Find the behaviour that a user should know about, but may have intended. It fails no test."""

from collections.abc import Iterator, Sequence

from simian_army.core.model.resilience.model import ResilienceWarning
from simian_army.features.resilience.observations.outage import Outage, Trait


def find_warnings(outages: Sequence[Outage]) -> tuple[ResilienceWarning, ...]:
    """Return the warnings about one dependency, each only once for a route."""
    warnings: dict[tuple[str, str], ResilienceWarning] = {}
    for outage in outages:
        for warning in (*_successful_writes(outage), *_retried_writes(outage), *_stalled_routes(outage)):
            warnings.setdefault((warning.id, warning.route), warning)
    return tuple(warnings.values())


def _successful_writes(outage: Outage) -> Iterator[ResilienceWarning]:
    if outage.usage.dependency.need == "optional" or not outage.traits & Trait.DOWN:
        return
    for route, outcome in outage.outcomes.items():
        if route.is_write and outcome == "works":
            yield ResilienceWarning(
                "write-succeeds-without-dependency",
                route.path,
                f"{route.path} still reported success after {outage.onset}",
                "If it stores data there, those writes were lost, so return an error. Otherwise, declare the "
                "dependency optional.",
            )


def _retried_writes(outage: Outage) -> Iterator[ResilienceWarning]:
    for route, posts in outage.repeated_posts.items():
        yield ResilienceWarning(
            "write-is-retried",
            route.path,
            f"each request to {route.path} sent {posts:g} POST requests without an idempotency key after "
            f"{outage.onset}",
            "A POST that seems to fail may still take effect, so send an Idempotency-Key header, or do not retry it.",
        )


def _stalled_routes(outage: Outage) -> Iterator[ResilienceWarning]:
    if outage.period.restart:  # every route fails then, which a check reports
        return
    for route, cell in outage.cells.items():
        if cell and cell.outcome == "stalls":
            yield ResilienceWarning(
                "stalls-other-routes",
                route.path,
                f"{route.path} does not use {outage.name}, but stalled after that began to {outage.verb}",
                "The routes share a pool, threads or a lock, so limit how many requests may wait for this dependency.",
            )
