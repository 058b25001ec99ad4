"""The options of a test, as one value that a process, a Compose service and a test pod all read from ``Plan.options``.

A new option is a field here, and an attribute in ``features/resilience/cli/options.py``. If a test pod needs it, it is
also an entry in ``parameters.py``. Printed commands repeat it automatically.
"""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from pathlib import Path

from simian_army.core.model.resilience.discovery import Need
from simian_army.core.model.resilience.names import DEPENDENCY, SHUTDOWN, STARTUP
from simian_army.core.model.resilience.routes import HttpRequest, unpack_requests
from simian_army.core.model.resilience.settings import ResilienceSettings
from simian_army.core.util.values import Value, replace
from simian_army.features.resilience.planning.selected_tests import selected_tests


class Routes(Value):
    """The routes that ``--request`` and ``--successor`` describe, once their files have been read.

    - ``payloads``: the result of ``pack_payloads``, which may contain credentials.
    - ``successors``: for each route that is gone, the one that inherits its weaknesses.
    """

    names: Sequence[str] = ()
    payloads: Mapping[str, str] = {}
    successors: Mapping[str, str] = {}

    @property
    def requests(self) -> tuple[HttpRequest, ...]:
        """The request of each route. Raises ``ValueError`` if a stored payload is damaged."""
        return unpack_requests(self.names, self.payloads)


class TestOptions(Value, kw_only=True):
    """The options of one test. Each field is named after its option, which `simian test --help` explains.

    These fields are derived instead:

    - ``routes``: from ``request`` and ``successor``, which keep the user's spelling for printed commands.
    - ``schemes``: the scheme of each dependency that was given as a URL, by its address.
    - ``attended``: True if a user started the test, and False if a schedule did.
    """

    __test__ = False  # despite its name, pytest must not collect it

    workload: str = ""
    command: Sequence[str] = ()
    compose: str = ""
    job: str = ""
    job_timeout: str | None = None

    request: Sequence[str] = ()
    max_writes: int | None = None
    port: str = ""
    header: Mapping[str, str] = {}
    login: str = ""
    dependency: Sequence[str] = ()
    optional: Sequence[str] = ()
    required: Sequence[str] = ()
    only: Sequence[str] = ()
    experiment: Sequence[str] = ()
    outage: float | None = None
    fail_fast: bool = False

    env_file: Sequence[Path] = ()
    liveness: str = ""
    readiness: str = ""
    stop_signal: str = "SIGTERM"
    exempt: Sequence[str] = ()
    parallel: int = 1

    build: bool = False
    remote_engine: str = ""

    image: str = ""
    successor: Sequence[str] = ()
    secret_header: Sequence[str] = ()
    drain: float | None = None
    external_host: Sequence[str] = ()
    allow_env: Sequence[str] = ()
    halt_namespace: str = ""
    no_publish: bool = False
    namespace: str | None = None
    kube_context: str | None = None

    config: Path | None = None
    dry_run: bool = False
    fail_on: str | None = None
    report: Sequence[Path] = ()
    as_json: bool = False
    verbose: bool = False

    routes: Routes = Routes()
    schemes: Mapping[str, str] = {}
    attended: bool = False

    @property
    def tests(self) -> Sequence[str]:
        """The names of the tests to run."""
        return self.only or (STARTUP, SHUTDOWN, DEPENDENCY)

    @property
    def is_brief(self) -> bool:
        """True if the terminal shows only the essentials."""
        return not (self.verbose or self.dry_run or self.as_json)

    @property
    def selected(self) -> tuple[str, ...]:
        """The value of ``ResilienceReport.selected``."""
        return selected_tests(self.only, *self.dependencies.values())

    @property
    def dependencies(self) -> Mapping[Need, Sequence[str]]:
        """The named dependencies, by how they were declared."""
        return {"": self.dependency, "optional": self.optional, "required": self.required}

    @property
    def addresses(self) -> list[str]:
        """The named dependencies, however they were declared."""
        return [*self.dependency, *self.optional, *self.required]

    def override(self, settings: ResilienceSettings) -> ResilienceSettings:
        """Return the configured settings, except where an option replaces one."""
        if self.drain:
            settings = replace(settings, drain=timedelta(seconds=self.drain))
        if self.outage:
            settings = replace(settings, outage=timedelta(seconds=self.outage))
        if self.image:
            settings = replace(settings, image=self.image)
        return settings
