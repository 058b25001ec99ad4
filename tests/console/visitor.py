"""An HTTP client that sends the same requests to a test's console as a browser does."""

import html
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import parse_qs, urlencode, urlsplit

from simian_army.app.context import open_context, read_config
from simian_army.console.secret import issue_secret
from simian_army.console.server import open_console
from tests.stories.shop import Shop


@dataclass(frozen=True)
class Reply:
    status: int
    headers: Mapping[str, str]
    html: str

    @property
    def text(self) -> str:
        """What a person reads below the header, on one line."""
        shown = re.sub(r"(?s)^.*</header>|<div id=\"lost\".*?</div>|<noscript>.*?</noscript>", "", self.html)
        inline = re.sub(r"</?(?:a|code|span|strong|time)\b[^>]*>", "", shown)
        return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", inline)).split())

    @property
    def buttons(self) -> dict[str, str]:
        """The address of each button, by its words."""
        found = re.findall(r'(?s)<button[^>]* formaction="([^"]*)"[^>]*>(.*?)</button>', self.html)
        return {" ".join(html.unescape(re.sub("<[^>]*>", "", text)).split()): html.unescape(to) for to, text in found}


@dataclass(frozen=True)
class Visitor:
    """Opens the ``printed`` link. ``renew`` returns a fresh secret, for tests whose clock skips days.

    Each request carries the secret, and the replies are stripped of it, so that tests can compare plain addresses.
    """

    printed: str
    name: str = "Ada"
    renew: Callable[[], str] | None = None

    @property
    def url(self) -> str:
        """The console's origin, without a secret."""
        return f"http://{urlsplit(self.printed).netloc}"

    def link(self, path: str = "/") -> str:
        """Return a page's address with the secret, if the visitor has one."""
        parts = urlsplit(self.url + path)
        secrets = [self.renew()] if self.renew else parse_qs(urlsplit(self.printed).query).get("secret", [])
        query = "&".join(filter(None, [parts.query, *(f"secret={secret}" for secret in secrets)]))
        return parts._replace(query=query).geturl()

    @property
    def token(self) -> str:
        (token,) = re.findall(r'name="token" value="([^"]*)"', self.get("/nothing").html)
        return str(token)

    def get(self, path: str = "/", **query: str) -> Reply:
        return self.send("GET", f"{path}?{urlencode(query)}" if query else path)

    def post(self, path: str, **fields: str) -> Reply:
        """Press the button with this address."""
        return self.send("POST", path, {"Origin": self.url}, {"token": self.token, "name": self.name, **fields})

    def send(self, method: str, path: str, headers: Mapping[str, str] = {}, form: Mapping[str, str] = {}) -> Reply:
        connection = HTTPConnection(urlsplit(self.url).netloc, timeout=90)
        try:
            connection.request(method, self.link(path).removeprefix(self.url), urlencode(form) or None, dict(headers))
            answer = connection.getresponse()
            page = re.sub(r"(\?|&amp;)secret=[\w-]+", "", answer.read().decode())
            return Reply(answer.status, {k.lower(): v for k, v in answer.getheaders()}, page)
        finally:
            connection.close()


@contextmanager
def visiting(shop: Shop, *game_days: Path, port: int = 0) -> Iterator[Visitor]:
    """Serve a console with the shop's configuration as it is now, as `simian console` does."""
    with (
        open_context(read_config(shop.config), clock=shop.clock) as context,
        open_console(context, game_days=game_days, port=port) as url,
    ):
        yield Visitor(url, renew=lambda: issue_secret(context.loaded, context.clock.now()))
