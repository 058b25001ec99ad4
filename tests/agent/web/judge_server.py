"""A running canary judge, and its configuration."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from simian_army.app.platforms import ConnectedPlatforms
from simian_army.app.web import named_comparisons, open_web_server
from simian_army.config.load import load_for_serving
from simian_army.testing import FakeClock
from tests.agent.web.asking import Releases, ask
from tests.stub_server import Answer, Request, StubServer, serving

TOKEN = "t" * 32
SECRET = "s" * 32
OTHER_SECRET = "o" * 32
CONFIG = """\
serve: {listen: "127.0.0.1:0", token: TOKEN}
comparisons:
  web:
    prometheus: URL
    secret: SECRET
    metrics:
      - {name: latency, query: 'max(latency{release=~"$members"})'}
      - {name: errors, query: 'max(errors{release=~"$members"})', allow: 0.005, missing: 0}
  cart: {prometheus: "URL", secret: OTHER, metrics: [{name: latency, query: 'max(latency{release=~"$members"})'}]}
"""
BY_NAMESPACE = CONFIG.replace("{release", '{namespace="$namespace", release')
MINUTE = 60


@dataclass
class Judge:
    """A running server, with the releases that its Prometheus knows. `web-primary` has always run."""

    url: str
    clock: FakeClock
    releases: Releases
    prometheus: StubServer

    def release(self, name: str, latency: float | None) -> None:
        """Let a release have this latency from now on; None ends it."""
        before = self.releases.latency.get(name, lambda _: None)
        now = self.clock.now().timestamp()
        self.releases.latency[name] = lambda time: latency if time > now else before(time)

    def after(self, seconds: float, query: str = "new=web&old=web-primary") -> Any:
        self.clock.advance(seconds)
        status, answer = ask(f"{self.url}/v1/comparisons/web?{query}", TOKEN)
        assert status == 200, answer
        return answer

    def hook(self, hook: str, secret: str = SECRET, **call: object) -> int:
        body = {"name": "web", "namespace": "shop", "phase": "Progressing", "checksum": "1", **call}
        return ask(f"{self.url}/v1/flagger/web/{secret}/{hook}", body=body)[0]


@contextmanager
def judging(
    folder: Path,
    releases: Releases,
    clock: FakeClock,
    answer: Callable[[Request], Answer],
    *,
    config: str = CONFIG,
    histories=None,
) -> Iterator[Judge]:
    with serving(answer) as prometheus:
        loaded = load_for_serving(write_config(folder, prometheus.url, config))
        with open_web_server(loaded, named_comparisons(loaded, clock, ConnectedPlatforms(), histories)) as url:
            yield Judge(url, clock, releases, prometheus)


def write_config(folder: Path, url: str = "http://127.0.0.1:1", text: str = CONFIG) -> Path:
    for word, value in (("URL", url), ("TOKEN", TOKEN), ("SECRET", SECRET), ("OTHER", OTHER_SECRET)):
        text = text.replace(word, value)
    (folder / "simian.yaml").write_text(text)
    return folder / "simian.yaml"
