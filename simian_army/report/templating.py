"""Render the Jinja templates in ``templates/``, escaping all values. Other packages can extend these templates."""

import hashlib
from base64 import b64encode
from collections.abc import Mapping
from functools import cache

from jinja2 import ChoiceLoader, Environment, PackageLoader, StrictUndefined

from simian_army.core.util.printed_commands import SHELL_COMMANDS, split_remedy
from simian_army.core.util.text import printable
from simian_army.core.util.times import TimeForm, format_time, zone_name
from simian_army.report import journey_table
from simian_army.results.base.workload_rows import above_table

SIGNS: Mapping[str, str] = {"passed": "✓", "failed": "✗", "inconclusive": "?", "skipped": "-", "active": "●"}
"""The sign of each ``Status``, and of an active fault, which is not a result."""


def render(template: str, **values: object) -> str:
    """Render a template, such as an HTML page that extends ``base.html``."""
    return environment().get_template(template).render(values)


def hash_of(template: str) -> str:
    """Return the hash with which a Content-Security-Policy allows an inline style or script."""
    return f"sha256-{b64encode(hashlib.sha256(render(template).encode()).digest()).decode()}"


@cache
def environment(*packages: str) -> Environment:
    """Return a Jinja environment that looks for templates in these packages first, then in ``simian_army.report``."""
    templates = Environment(
        loader=ChoiceLoader([PackageLoader(package) for package in (*packages, "simian_army.report")]),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=_as_text,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,
    )
    templates.globals.update(signs=SIGNS, format_time=format_time, TimeForm=TimeForm, zone_name=zone_name)
    templates.globals.update(journey_text=journey_table)
    templates.globals.update(shell_commands=SHELL_COMMANDS, split_remedy=split_remedy, above_table=above_table)
    return templates


def _as_text(value: object) -> object:
    """Remove characters that could reorder or hide the surrounding text. HTML from macros is returned unchanged."""
    return value if hasattr(value, "__html__") else printable(value)
