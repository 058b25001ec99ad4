"""A Docker CLI that replays a project, which tests may change first.

shop/config.json is the output of `docker compose config --format json` (Compose 5.5), and shop/containers.json an
excerpt of `docker inspect` after `docker compose up`.
"""

import json
from pathlib import Path

from simian_army.core.util.clock import SystemClock
from simian_army.features.resilience.actions.compose import plan_compose
from simian_army.features.resilience.actions.resolution import resolve
from simian_army.features.resilience.planning.options import TestOptions
from simian_army.features.resilience.replicas.compose.docker import Docker, DockerError
from simian_army.features.resilience.replicas.local.replica import Host

RECORDING = Path(__file__).with_name("shop")


class Shop(Docker):
    def __init__(self):
        super().__init__({})
        self.config = json.loads((RECORDING / "config.json").read_text())
        self.web = self.config["services"]["web"]
        containers = json.loads((RECORDING / "containers.json").read_text())
        self.containers = {each["Config"]["Labels"]["com.docker.compose.service"]: each for each in containers}
        self.image = {"ExposedPorts": {"3000/tcp": {}}, "StopSignal": "SIGINT"}
        self.volumes = ["shop_data", "shop_uploads"]
        self.endpoint = "unix:///recorded.sock"
        self.built = "shop-web"
        self.errors = {}
        self.commands = []

    def stop(self, service):
        self.containers[service]["State"]["Status"] = "exited"

    def plan(self, compose="web", **options):
        return plan_compose(
            resolve(TestOptions(compose=compose, **options)), self, Host(SystemClock(), Path("log"), print)
        )

    def files(self, redirected="", **options):
        """Return the Compose files of the sidecar and of the test container, each with its only service."""
        planned = self.plan(**options)
        documents = planned.documents("test")
        redirect = planned.redirects.get(redirected)
        files = map(json.loads, (documents.sidecar("python", redirect), documents.container(redirect)))
        return [{"file": file, **next(iter(file["services"].values()))} for file in files]

    def run(self, *words, **_):
        self.commands.append(words)
        start = " ".join(words[:2])
        if start in self.errors:
            raise DockerError(self.errors[start])
        if "--images" in words:
            return self.built.encode()
        outputs = {
            "context inspect": json.dumps(self.endpoint),
            "compose version": "",
            "compose config": json.dumps(self.config),
            "compose --profile=*": "\n".join(self.config["services"]),
            "ps --all": "\n".join(self.containers),
            "container inspect": json.dumps(list(self.containers.values())),
            "image inspect": json.dumps([{"Id": "sha256:1234", "Config": self.image}]),
            "network ls": "shop_back\nshop_default",
            "volume ls": "\n".join(self.volumes),
        }
        return outputs[start].encode()

    def run_logged(self, _log, *words):
        self.commands.append(words)
        return True
