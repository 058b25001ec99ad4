"""``simian serve``: serve canary verdicts to rollout tools over HTTP, without an agent."""

import threading
from contextlib import ExitStack

from simian_army.app.platforms import ConnectedPlatforms, connect
from simian_army.app.web import named_comparisons, open_web_server
from simian_army.config.changes import EVERY, ConfigWatcher
from simian_army.config.load import LoadedConfig, load_for_serving
from simian_army.core.util.clock import SystemClock
from simian_army.core.util.errors import ConfigError, SimianError
from simian_army.core.util.log import warn
from simian_army.core.util.threads import stop_on_signals
from simian_army.monitoring import log
from simian_army.terminal.options import DEFAULT_CONFIG, ConfigFile
from simian_army.terminal.output import note


def serve(*, config: ConfigFile = DEFAULT_CONFIG) -> None:
    """Serve canary verdicts over HTTP, for Argo Rollouts, Flagger and pipelines.

    The server reads only the `comparisons` and `serve` configuration sections, plus `platforms.aws` for CloudWatch. It
    needs no cluster, fleet key or ledger. Configuration changes apply within seconds. The agent (`simian run`) serves
    the same routes.
    """
    loaded: LoadedConfig | None = load_for_serving(config)
    log.configure()
    with stop_on_signals() as stop:
        while loaded:
            loaded = _serve(loaded, stop)


def _serve(loaded: LoadedConfig, stop: threading.Event) -> LoadedConfig | None:
    """Serve until the configuration changes, and return the new one. Return None if ``stop`` is set first."""
    settings = loaded.settings
    clock = SystemClock()
    changed = list[LoadedConfig]()
    if settings.serve.at is None:
        raise ConfigError(
            [loaded.mistake("serve.listen", "is empty, so the server cannot start", "for example, use 127.0.0.1:9106")]
        )
    watcher = ConfigWatcher(loaded, load_for_serving, _note_refusal, changed.append, on_return=lambda: None)
    with ExitStack() as closing:
        connected = connect(loaded, clock, closing) if settings.platforms.aws else ConnectedPlatforms()
        url = closing.enter_context(open_web_server(loaded, named_comparisons(loaded, clock, connected)))
        note(f"answering at {url}/v1/comparisons/NAME?new=NEW&old=OLD for {', '.join(settings.comparisons)}")
        while not changed and not clock.wait(stop, EVERY):
            watcher.run_once()
    return changed[0] if changed else None


def _note_refusal(error: SimianError) -> None:
    warn("the new configuration was rejected; still using the previous configuration", why=str(error))
