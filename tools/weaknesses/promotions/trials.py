"""Run the demotion experiment on a service, with the same software and settings as in the real promotion."""

from pathlib import Path

from tools.cluster.fleet import SIMIAN
from tools.weaknesses.local import in_own_network
from tools.weaknesses.promotions.catalogue import ROUTE, Service
from tools.weaknesses.promotions.servers import open_server
from tools.weaknesses.results import Trial
from tools.weaknesses.testbed import Run, run_test

_PORT = 8000


def run_trial(service: Service, folder: Path, *options: str) -> Trial:
    """Test a service with a server of its own, whose data and logs replace the contents of the folder."""

    def test() -> Run:
        with open_server(service.server, folder) as server:
            subject = "--port", str(_PORT), "--request", ROUTE, "--dependency", f"127.0.0.1:{server.port}"
            simian = str(SIMIAN), "test", *subject, "--experiment", "demotion", *options, "--json"
            environment = service.environment(_PORT, server.port, folder)
            return run_test([*simian, "--", *service.install().command], environment, service.folder)

    run = in_own_network(test)
    return Trial(service.name, 1, "", run.exit_code, run.seconds, run.errors, run.document, "local")
