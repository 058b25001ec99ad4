"""Render the console's HTML pages from the files in ``templates/``, which can reuse the HTML report's templates."""

from collections.abc import Mapping, Sequence
from functools import cache, partial
from pathlib import Path

from jinja2 import Environment
from markupsafe import Markup

from simian_army.app.actors import LONGEST_NAME
from simian_army.console.access import LONGEST_REASON
from simian_army.console.attribution import who_is_behind
from simian_army.console.model import MAY_NOT_START, Answer, Console, View
from simian_army.core.util.errors import SimianError
from simian_army.core.util.printed_commands import simian
from simian_army.core.util.text import join_first, span
from simian_army.core.util.values import Value
from simian_army.features.resilience.report import page as resilience_page
from simian_army.report.templating import environment, hash_of

STATIC = Path(__file__).with_name("static")


class Pages(Value):
    """Renders the pages of one console. ``token`` is the CSRF token that its buttons send."""

    console: Console
    views: Sequence[View]
    token: str

    __repr__ = object.__repr__  # the default repr would expose the token

    def content(self, view: View, query: Mapping[str, str]) -> Markup:
        """Read a view's data and render it as HTML. If the data cannot be read, render the error instead."""
        try:
            return self._fill(view.template, view.read(query))
        except SimianError as error:
            return self._fill("unreadable.html", {"title": view.title, "error": str(error)})

    def page(self, view: View, query: Mapping[str, str]) -> str:
        """Render a view inside the console's layout, as a complete HTML page."""
        view.on_open()
        return self._layout(view.title, view=view, content=self.content(view, query), answer=None, is_locked=False)

    def report(self, title: str, content: str) -> str:
        """Put a report's content, which its own templates have escaped, inside the console's layout."""
        view = View("/report", title, "", lambda _query: {})
        return self._layout(title, view=view, content=Markup(content), answer=None, is_locked=False)  # noqa: S704

    def answer(self, answer: Answer, *, is_locked: bool) -> str:
        """Render the response to a button click.

        The response is a minimal HTML page. A client-side script extracts the result and displays it without reloading
        the page. If ``is_locked``, the user has no secret, so the page links to no other.
        """
        return self._layout(answer.word, view=None, content="", answer=answer, is_locked=is_locked)

    def _layout(self, title: str, **values: object) -> str:
        files = {"styles": [file.name for file in sorted(STATIC.glob("*.css"))]}
        form = {"longest_name": LONGEST_NAME, "longest_reason": LONGEST_REASON}
        return self._fill("layout.html", {"title": title, "views": self.views, **files, **form, **values})

    def _fill(self, template: str, values: Mapping[str, object]) -> Markup:
        context = self.console.context
        everywhere = {
            "fleet": context.loaded.settings.fleet,
            "token": self.token,
            "may_start": self.console.may_start,
            "needs_ticket": self.console.may_start and context.loaded.settings.operators.restricted,
            "may_not_start": MAY_NOT_START,
            "waivable": context.loaded.settings.safety.waivable,
            "now": context.clock.now(),
            "zone": context.zone,
            "by": partial(who_is_behind, context.ledger),
        }
        return Markup(_environment().get_template(template).render({**everywhere, **values}))  # noqa: S704 - escaped


@cache
def policy() -> str:
    """Return the Content-Security-Policy header.

    It allows only the console's own files, and the stylesheet that is embedded in HTML reports.
    """
    style = hash_of("style.css")
    return (
        f"default-src 'none'; script-src 'self'; style-src 'self' '{style}'; img-src 'self'; "
        "connect-src 'self'; form-action 'self'; base-uri 'none'"
    )


@cache
def _environment() -> Environment:
    templates = environment("simian_army.console", resilience_page.TEMPLATES)
    templates.globals.update(span=span, join_first=join_first, simian=simian)
    return templates
