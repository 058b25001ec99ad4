"""Released applications, with the commands and probes of their own chart or documentation.

None of those sources sets a grace period or a preStop hook, so Kubernetes' defaults apply. Each application migrates
its database when it starts, and none needs to log its clients in for the routes listed here.
"""

from dataclasses import replace
from pathlib import Path

from tools.weaknesses.images import NEEDS_PYTHON, PATH, PROGRAMS, Contents, Image, base_system, python_runtime, tree
from tools.weaknesses.installation import install_once, pip_install, pip_versions, run
from tools.weaknesses.services import POSTGRES, REDIS, STOCK, Entry, http_probe

CONFIGURATION = PROGRAMS / "applications"

# Source: charts/values.yaml and charts/templates/deployment.yaml in github.com/mlflow/mlflow.
# The chart's four workers and the job runners are reduced to one worker, because each takes seconds of CPU to start.
MLFLOW = replace(
    STOCK,
    runtime="mlflow",
    command=("python3", "-m", "mlflow", "server", "--host=0.0.0.0", "--port=5000", "--workers=1"),
    port=5000,
    routes=("/api/2.0/mlflow/experiments/get?experiment_id=0",),
    dependencies=(replace(POSTGRES, database="mlflow"),),
    env={
        "MLFLOW_BACKEND_STORE_URI": f"postgresql+psycopg2://shop@{POSTGRES.address}/mlflow",
        "MLFLOW_SERVER_ALLOWED_HOSTS": "*",
        "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false",
        "MLFLOW_DISABLE_TELEMETRY": "true",
        "MLFLOW_MODEL_CATALOG_URI": "",  # downloaded by default
    },
    container={
        "startupProbe": http_probe("/health", 5000, periodSeconds=10, timeoutSeconds=10, failureThreshold=30),
        "livenessProbe": http_probe("/health", 5000, initialDelaySeconds=15, periodSeconds=20),
        "readinessProbe": http_probe("/health", 5000, initialDelaySeconds=5, periodSeconds=10),
    },
)

# Source: values.yaml and templates/synapse/_synapse_pod.tpl of the chart matrix-stack in github.com/element-hq/ess-helm
# (commit 83c79817). The chart runs a StatefulSet behind HAProxy, and its pods wait for the database before they start.
SYNAPSE = replace(
    STOCK,
    runtime="synapse",
    command=("python3", "-m", "synapse.app.homeserver", "-c", "/config/homeserver.yaml"),
    port=8008,
    # Every request runs its own query. Concurrent requests for /publicRooms would share one.
    routes=("/_matrix/client/v1/register/m.login.registration_token/validity?token=unknown",),
    dependencies=(replace(POSTGRES, database="synapse"),),
    env={"PGHOST": POSTGRES.host, "PGUSER": "shop", "PGDATABASE": "synapse"},
    files={"homeserver.yaml": (CONFIGURATION / "homeserver.yaml").read_text()},
    container={
        "ports": [{"name": "synapse-http", "containerPort": 8008}, {"name": "synapse-health", "containerPort": 8080}],
        "startupProbe": http_probe("/health", 8080, periodSeconds=2, failureThreshold=54),
        "livenessProbe": http_probe("/health", 8080, periodSeconds=6, timeoutSeconds=12, failureThreshold=8),
        "readinessProbe": http_probe(
            "/health", 8080, periodSeconds=2, timeoutSeconds=12, failureThreshold=8, successThreshold=2
        ),
    },
)

# Source: content/docs/api.md in github.com/miniflux/website (commit 3a28478), which names the probes' paths but no
# timing, and packaging/docker/alpine/Dockerfile in the release. It has no feeds, so it fetches nothing.
MINIFLUX = replace(
    STOCK,
    runtime="miniflux",
    routes=("/",),  # the login page stores a new session for each client without a cookie
    dependencies=(replace(POSTGRES, database="miniflux"),),
    env={
        "DATABASE_URL": f"postgres://shop@{POSTGRES.address}/miniflux?sslmode=disable",
        "LISTEN_ADDR": "0.0.0.0:8080",
        "RUN_MIGRATIONS": "1",
    },
    container={"livenessProbe": http_probe("/liveness", 8080), "readinessProbe": http_probe("/readiness", 8080)},
)

# Source: values.yaml and templates/deployment.yaml of the chart 10.7.0 in github.com/oauth2-proxy/manifests.
OAUTH2_PROXY = replace(
    STOCK,
    runtime="oauth2-proxy",
    port=4180,
    routes=("/ready",),  # without a session cookie, only the readiness path uses Redis
    dependencies=(REDIS,),
    env={
        "OAUTH2_PROXY_HTTP_ADDRESS": "0.0.0.0:4180",
        "OAUTH2_PROXY_SESSION_STORE_TYPE": "redis",
        "OAUTH2_PROXY_REDIS_CONNECTION_URL": f"redis://{REDIS.address}",
        "OAUTH2_PROXY_PROVIDER": "github",  # has no discovery, so it is contacted only during a login
        "OAUTH2_PROXY_EMAIL_DOMAINS": "*",
        "OAUTH2_PROXY_UPSTREAMS": "file:///dev/null",
    },
    secret={
        "OAUTH2_PROXY_CLIENT_ID": "unused",
        "OAUTH2_PROXY_CLIENT_SECRET": "unused",
        "OAUTH2_PROXY_COOKIE_SECRET": "0" * 32,
    },
    container={
        "livenessProbe": http_probe("/ping", 4180),
        "readinessProbe": http_probe("/ready", 4180, timeoutSeconds=5),
    },
)


def _python_image(name: str, *packages: str) -> Image:
    """Return an image with the wheels pinned in ``NAME.txt``, which reports the versions of ``packages``."""

    def install() -> Path:
        lines = (CONFIGURATION / f"{name}.txt").read_text().splitlines()
        return pip_install(name, "--no-deps", *(line for line in lines if not line.startswith("#")))

    def contents() -> Contents:
        files = {**base_system(), **python_runtime(), **tree(install(), "/packages")}
        return files, {"Env": [PATH, "HOME=/tmp", "PYTHONPATH=/packages"], "WorkingDir": "/tmp"}

    return Image(name, contents, lambda: pip_versions(install(), *packages), NEEDS_PYTHON)


def _go_image(name: str, module: str, version: str) -> Image:
    """Return an image that runs the program of a Go module, whose go.mod pins its dependencies."""
    release = f"{module}@v{version}"

    def install(folder: Path) -> None:
        run("env", "CGO_ENABLED=0", f"GOBIN={folder}", "go", "install", "-ldflags=-s -w", release)

    def contents() -> Contents:
        (program,) = install_once(name, (release,), install).iterdir()
        return {**base_system(), f"/usr/bin/{name}": program}, {"Cmd": [name]}

    return Image(name, contents, lambda: {name: version})


IMAGES = (
    _python_image("mlflow", "mlflow", "uvicorn", "sqlalchemy", "psycopg2-binary"),
    _python_image("synapse", "matrix-synapse", "twisted", "psycopg2-binary"),
    _go_image("miniflux", "miniflux.app/v2", "2.3.5"),
    _go_image("oauth2-proxy", "github.com/oauth2-proxy/oauth2-proxy/v7", "7.15.6"),
)
ENTRIES = tuple(Entry(each.runtime, "application", each) for each in (MLFLOW, SYNAPSE, MINIFLUX, OAUTH2_PROXY))
