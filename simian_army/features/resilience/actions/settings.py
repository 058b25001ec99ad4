"""Read the settings and exemptions of a test outside a cluster."""

from collections.abc import Mapping
from datetime import date
from pathlib import Path

from simian_army.config.mistakes import locate
from simian_army.config.model import LocatedError
from simian_army.config.reading import read_section
from simian_army.config.resilience.section import ResilienceSection
from simian_army.config.yaml_text import read_keys
from simian_army.core.model.entities import Target
from simian_army.core.model.resilience.names import SCOPE
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.errors import ConfigError, UsageError
from simian_army.core.util.values import replace
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.registry import all_checks
from simian_army.monkeys.conformity.exemptions import ANNOTATIONS, PREFIX, exemptions_on
from simian_army.monkeys.resilience.exemptions import exempt_weaknesses


def read_settings(options: TestOptions) -> ResilienceSettings:
    """Return the limits in the configuration, if there is one, with the options that override them.

    Raises:
        ConfigError: the configuration's ``resilience`` section is invalid.
    """
    settings = _read_section(options.config) if options.config else ResilienceSettings()
    return options.override(settings)


def read_exemptions(
    options: TestOptions, settings: ResilienceSettings, kind: str, name: str, today: date
) -> Mapping[str, str]:
    """Describe the exemptions of the service ``name`` by weakness ID, or raise ``UsageError``."""
    target = Target(SCOPE, kind.lower(), name, name, SCOPE, "", None, {})
    annotations = {
        f"{PREFIX}{weakness}": text for weakness, _, text in (each.partition("=") for each in options.exempt)
    }
    for problem in exemptions_on(replace(target, facts={ANNOTATIONS: annotations}), all_checks())[1]:
        raise UsageError(f"--exempt {problem.detail.replace(PREFIX, '')}")
    return exempt_weaknesses(target, annotations, settings.exemptions, today)


def _read_section(config: Path) -> ResilienceSettings:
    """Read only the ``resilience`` section. The rest may refer to secrets that a pull request's job does not have."""
    values, lines, _ = read_keys(config)
    try:
        return read_section(ResilienceSection, values.get("resilience") or {}).as_settings()
    except LocatedError as error:
        found = [(f"resilience.{key}".rstrip("."), message, hint) for key, message, hint in error.found]
        raise ConfigError(list(locate(LocatedError(found), config, lines))) from error
