"""Check the configuration that the Helm chart generates, without a cluster, a secret or a file.

The chart's pre-upgrade hook runs this check, so that a mistake in the values stops the upgrade instead of the agents.
"""

from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from simian_army.app.context import parse_ledger_url
from simian_army.app.monkeys import load_monkeys, pacing_of
from simian_army.config.load import load_offline
from simian_army.config.manifests.reader import read_manifests
from simian_army.config.plugin_checks import check_use_offline
from simian_army.config.yaml_text import InputFile
from simian_army.core.fault_options import FaultKinds
from simian_army.core.plugins.discovery import installed
from simian_army.core.util.errors import ConfigError, Mistake, UsageError
from simian_army.core.util.printed_commands import CHART_CONFIG

if TYPE_CHECKING:
    from simian_army.config.load import LoadedConfig

VALUES = "values"
"""Takes the place of the file's name in errors. Helm merges several files, so their names and lines are unknown."""

TOP_LEVEL_VALUES = {"ledger": "ledger.url", "operators.restricted": "operators.restricted"}
"""The settings that come from values outside ``config``."""


def read_chart_config(rendered: str) -> str:
    """Return the text of simian.yaml from the output of `helm template`, given as a path or ``-``.

    Raises:
        ConfigError: the manifests are invalid.
        UsageError: they do not contain exactly one configuration.
    """
    manifests = read_manifests([rendered])
    if manifests.mistakes:
        raise ConfigError(manifests.mistakes)
    configmaps = [each.content.get("data") or {} for each in manifests.objects if each.content["kind"] == "ConfigMap"]
    configs = [str(data[CHART_CONFIG.name]) for data in configmaps if CHART_CONFIG.name in data]
    if len(configs) != 1:
        raise UsageError(
            f"expected one ConfigMap with {CHART_CONFIG.name}, but found {len(configs)}; pass the output of "
            "`helm template` for one release"
        )
    return configs[0]


def check_chart_config(text: str) -> list[str]:
    """Check the chart's simian.yaml as a starting agent would. Return the values whose references hindered the check.

    Raises:
        ConfigError: the configuration is invalid. Each error names its key in the chart's values.
    """
    try:
        loaded, unresolved = load_offline(InputFile(Path(CHART_CONFIG.name), text), check_use_offline)
        if loaded:
            _check_ledger_url(loaded)
            _check_monkeys(loaded)
    except ConfigError as error:
        mistakes = [mistake._replace(file=VALUES, line=0, path=_value_of(mistake.path)) for mistake in error.mistakes]
        raise ConfigError(mistakes) from error
    return [_value_of(key) for key in unresolved]


def _check_ledger_url(loaded: LoadedConfig) -> None:
    url = loaded.settings.ledger.get_secret_value()
    is_written_out = "://" in url  # the whole URL may be a reference
    if is_written_out and parse_ledger_url(loaded, url) is None:
        raise ConfigError(
            [Mistake("", 0, "ledger", "is not a valid ledger URL", "use postgresql://USER@HOST/DATABASE")]
        )


def _check_monkeys(loaded: LoadedConfig) -> None:
    """Load the monkeys. Nothing is connected, so the faults' options are read from their classes."""
    faults = FaultKinds({name: cast("Any", plugin.make) for name, plugin in installed("fault").items() if plugin.make})
    platforms: dict[str, Any] = dict.fromkeys(loaded.settings.platforms.given)
    pacing_of(loaded, load_monkeys(loaded, "", faults, platforms))


def _value_of(key: str) -> str:
    return TOP_LEVEL_VALUES.get(key) or f"config.{key}".rstrip(".")
