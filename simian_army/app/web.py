"""Build the HTTP API that rollout tools and CI/CD pipelines call. It runs in the agent or in `simian serve`."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial

from starlette.routing import BaseRoute

from simian_army.agent.web.comparisons import AskedComparison, ComparisonRoutes
from simian_army.agent.web.release_gate import ready_route
from simian_army.agent.web.server import json_app, serving
from simian_army.app.fleet import Fleet
from simian_army.app.judges import comparison_settings
from simian_army.app.platforms import ConnectedPlatforms
from simian_army.app.probes import ProbeFactory
from simian_army.app.resilience.readiness import with_weaknesses
from simian_army.app.watchdog import read_records
from simian_army.config.changes import SecretReader
from simian_army.config.load import LoadedConfig
from simian_army.core.util.clock import Clock
from simian_army.core.util.errors import ConfigError
from simian_army.judge.kept_answers import KeptAnswers
from simian_army.judge.losses.history import HistoryStore
from simian_army.judge.losses.ledger_history import LedgerHistory
from simian_army.judge.named_comparison import NamedComparison
from simian_army.results.fleet.readiness import Readiness, check_ready


def named_comparisons(
    loaded: LoadedConfig,
    clock: Clock,
    connected: ConnectedPlatforms,
    histories: Callable[[str], HistoryStore] | None = None,
) -> dict[str, NamedComparison]:
    """Return the configured release comparisons by name.

    ``histories`` takes a comparison's name and returns the store for its results.
    """
    factory = ProbeFactory(SecretReader(loaded), clock, connected, lambda config: config.settings.comparisons)
    found = {}
    for name, section in loaded.settings.comparisons.items():
        # the judge can pass a comparison with four fifths of the planned samples
        settings = comparison_settings(factory, name, section, section.at_least * 5 / 4)
        seconds = (section.last.total_seconds(), section.warm_up.total_seconds(), section.seconds)
        found[name] = NamedComparison(
            name, settings, *seconds, KeptAnswers(name, histories, clock) if histories else None
        )
    return found


def open_agents_server(fleet: Fleet) -> AbstractContextManager[str]:
    """Return a context manager that runs the agent's HTTP API. Standby agents serve the API too."""
    loaded = fleet.context.loaded
    ledger = fleet.context.ledger
    clock = fleet.context.clock

    def check(name: str, allow_new: bool) -> Readiness:  # noqa: FBT001 - as the route calls it
        records = read_records(loaded, ledger, clock, fleet.platforms)
        cluster = loaded.settings.platforms.cluster_uid
        answer = check_ready(ledger, records, name, clock.now(), allow_new=allow_new, cluster=cluster)
        return with_weaknesses(answer, ledger, cluster, lambda: fleet.platforms, clock.now().date())

    ready = ready_route(check, loaded.settings.serve.token.get_secret_value())
    histories = partial(LedgerHistory, ledger, fleet.context.event_factory)
    return open_web_server(loaded, named_comparisons(loaded, clock, fleet.connected, histories), [ready])


@contextmanager
def open_web_server(
    loaded: LoadedConfig, comparisons: Mapping[str, NamedComparison], more: Sequence[BaseRoute] = ()
) -> Iterator[str]:
    """Serve the HTTP API at the configured address, and yield its URL. If the API is disabled, yield "".

    Raises:
        ConfigError: the server cannot listen on the ``serve.listen`` address.
    """
    settings = loaded.settings
    section = loaded.settings.serve
    if section.at is None:
        yield ""
        return
    secrets = {name: each.secret.get_secret_value() for name, each in settings.comparisons.items()}
    answering = {name: AskedComparison(comparison, secrets[name]) for name, comparison in comparisons.items()}
    app = json_app([*ComparisonRoutes(answering, section.token.get_secret_value()).routes(), *more])
    with ExitStack() as closing:
        try:
            url = closing.enter_context(serving(app, section.at))
        except OSError as error:
            problem = f"cannot listen on {section.listen}: {error.strerror or error}"
            raise ConfigError([loaded.mistake("serve.listen", problem, "choose another address or port")]) from error
        yield url
