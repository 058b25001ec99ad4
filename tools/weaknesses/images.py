"""How a container image is described and cached, and the images of our own services and the real servers."""

import hashlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from tools.cluster import build
from tools.cluster.images import Archive, write_programs
from tools.cluster.node import ANYONE
from tools.cluster.postgres import find_binaries
from tools.weaknesses.installation import PYTHON, debian_versions, install_once, run, which

PROGRAMS = Path(__file__).with_name("programs")
SIDECAR = "python"
QUICK_SIDECAR = "python-compiled"
"""The same image with bytecode, which saves a second of CPU time for each test pod."""
SIDECAR_VARIABLE = "STOCK_PYTHON=1"
"""In the environment of the sidecar's image only, which identifies its processes."""

LIBRARIES = Path("/usr/lib/python3/dist-packages")
JAVA = ("java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx32m", "-cp", "/app", "Server")
GUNICORN = ("python3", "-m", "gunicorn", "--bind=:8080", "--chdir=/app", "app")
THREADED_GUNICORN = (*GUNICORN, "--threads=500")  # started on demand, so a probe always gets one
CONFIGURED_NGINX = ("nginx", "-c", "/config/nginx.conf", "-e", "stderr", "-g", "daemon off;")
MARIADBD = Path("/usr/sbin/mariadbd")
PATH = "PATH=/usr/local/bin:/usr/bin:/bin"

Files = dict[str, Path | bytes]
"""Files of this machine, or their contents, by their path in an image."""
Contents = tuple[Files, dict[str, object]]
"""An image's files and its configuration, such as ``Cmd`` and ``Env``."""


@dataclass(frozen=True)
class LocalProgram:
    """How an image's software runs on this machine. A service's own command replaces ``command``."""

    command: tuple[str, ...] = ()
    folder: Path | None = None
    """Its working directory, which also replaces /app in the command."""
    environment: Mapping[str, str] = field(default_factory=dict)
    stop_signal: str = "TERM"
    files: Mapping[str, str] = field(default_factory=dict)
    """The text of each file in /config, by name."""


@dataclass(frozen=True)
class Image:
    """A container image. Its functions install whatever they need, except for Debian packages."""

    name: str
    contents: Callable[[], Contents]
    versions: Callable[[], Mapping[str, str]]
    """Returns the versions of the software that decides its behaviour, by name."""
    debian: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The Debian packages that must be installed, with programs or paths that they provide."""
    local: Callable[[], LocalProgram] | None = None
    """Returns the same software as a local program, if it can run as one."""


def image_name(runtime: str) -> str:
    """Return the name under which the nodes know an image."""
    return f"simian.local/stock-{runtime}:1"


def write_image(image: Image) -> Archive:
    """Return the image's archive in the cache, which is written again only if its files or configuration change."""
    files, own_config = image.contents()
    config = {"Env": [PATH], "WorkingDir": "/", **own_config}
    inputs = (repr(config), *(f"{name} {_fingerprint(files[name])}" for name in sorted(files)))

    def archive(folder: Path) -> Archive:
        return Archive(image_name(image.name), folder / f"stock-{image.name}.tar")

    return archive(install_once(f"image-{image.name}", inputs, lambda new: write_programs(archive(new), files, config)))


def tree(folder: Path, place: str) -> Files:
    """Return the files below a folder, for the folder ``place`` of an image."""
    return {f"{place}/{file.relative_to(folder)}": file for file in folder.rglob("*") if file.is_file()}


def matching(folder: Path, *patterns: str) -> Files:
    """Return the matching files and the files in matching folders, each under its path on this machine."""
    matches = (match for pattern in patterns for match in folder.glob(pattern))
    return {str(file): file for match in matches for file in (match, *match.rglob("*")) if file.is_file()}


def base_system() -> Files:
    """Return what programs expect of a distribution: a shell with a few tools, a user, and the time zone UTC."""
    return {
        **{f"/bin/{tool}": which(tool) for tool in ("sh", "sleep", "cat", "cp", "mkdir", "touch")},
        **matching(Path("/usr/share/zoneinfo"), "UTC", "Etc/UTC"),
        "/usr/bin/env": which("env"),
        "/etc/passwd": f"app:x:{ANYONE}:{ANYONE}::/tmp:/bin/sh\n".encode(),
        "/etc/nsswitch.conf": b"passwd: files\nhosts: files dns\n",
    }


def python_runtime() -> Files:
    """Return Debian's Python with its standard library and bytecode."""
    library = matching(Path("/usr/lib"), PYTHON.resolve().name)
    return {str(PYTHON): PYTHON, **{name: file for name, file in library.items() if "/config-" not in name}}


def node_runtime() -> Files:
    """Return Node.js, with the built-in modules that Debian's build loads from files."""
    return {
        "/usr/bin/node": which("node"),
        **matching(Path("/usr/share/nodejs"), "cjs-module-lexer", "undici", "acorn*"),
    }


def node_version() -> dict[str, str]:
    """Return the version of Node.js."""
    return {"node": run("node", "--version").removeprefix("v")}


def java_version() -> dict[str, str]:
    """Return the version of Java."""
    return {"java": run("java", "--version").split()[1]}


def go_version() -> dict[str, str]:
    """Return the version of Go."""
    return {"go": run("go", "env", "GOVERSION").removeprefix("go")}


def _python() -> Contents:
    """Like the official image, it has no bytecode, so the sidecar needs time and memory to compile its imports."""
    files = {name: file for name, file in python_runtime().items() if not name.endswith(".pyc")}
    return files, {"Cmd": ["python3"], "Env": [PATH, SIDECAR_VARIABLE]}


def _compiled_python() -> Contents:
    return python_runtime(), _python()[1]


def _nginx() -> Contents:
    files: Files = {"/usr/bin/nginx": Path("/usr/sbin/nginx"), "/etc/nginx/nginx.conf": PROGRAMS / "nginx.conf"}
    return files, {"Cmd": ["nginx", "-g", "daemon off;"], "StopSignal": "SIGQUIT"}  # as in the official image


def _local_nginx() -> LocalProgram:
    return LocalProgram(
        CONFIGURED_NGINX, stop_signal="QUIT", files={"nginx.conf": (PROGRAMS / "nginx.conf").read_text()}
    )


def _node() -> Contents:
    return {**node_runtime(), "/app/server.js": PROGRAMS / "server.js"}, {"Cmd": ["node", "/app/server.js"]}


def _gunicorn() -> Contents:
    modules = ("gunicorn*", "pkg_resources", "redis*", "async_timeout", "deprecated", "packaging", "wrapt")
    files = {**python_runtime(), **matching(LIBRARIES, *modules), "/app/app.py": PROGRAMS / "app.py"}
    return files, {"Cmd": list(THREADED_GUNICORN)}


def _go() -> Contents:
    return {"/server": build.go_program(PROGRAMS / "server.go")}, {"Cmd": ["/server"]}


def _local_go() -> LocalProgram:
    return LocalProgram((str(build.go_program(PROGRAMS / "server.go")),))


def _compile_java() -> Path:
    source = PROGRAMS / "Server.java"
    home = which("java").parents[1]
    return install_once("java-server", (source, str(home)), lambda folder: run("javac", "-d", folder, source))


def _java() -> Contents:
    home = which("java").parents[1]
    runtime = ("bin/java", "conf", "lib/server", "lib/modules", "lib/jvm.cfg", "lib/tzdb.dat")
    libraries = (f"lib/lib{name}.so" for name in ("java", "jli", "jimage", "net", "nio", "extnet", "zip"))
    files = {**matching(home, *runtime, *libraries), **tree(_compile_java(), "/app"), "/bin/sh": which("sh")}
    return files, {"Cmd": JAVA, "Env": [f"{PATH}:{home}/bin"]}


def _redis() -> Contents:
    command = ["redis-server", "--save", "", "--protected-mode", "no"]
    return {"/usr/bin/redis-server": which("redis-server")}, {"Cmd": command}


def _mariadb() -> Contents:
    files = base_system() | matching(Path("/usr/share/mysql"), "english", "charsets")
    files |= {"/usr/bin/mariadbd": MARIADBD, "/start.sh": PROGRAMS / "mariadb.sh"}
    return files, {"Cmd": ["sh", "/start.sh"]}


def _postgres() -> Contents:
    home = postgres_binaries().parent
    programs = (f"bin/{name}" for name in ("postgres", "initdb", "pg_ctl", "psql", "createdb", "pg_basebackup"))
    files = {name: file for name, file in matching(home, *programs, "lib/*.so").items() if "llvm" not in name}
    files |= matching(Path("/usr/share/postgresql"), home.name) | base_system()
    variables = [f"{PATH}:{home}/bin", "PGDATA=/tmp/data", "PGHOST=/tmp", "PGUSER=shop"]
    return {**files, "/start.sh": PROGRAMS / "postgres.sh"}, {"Cmd": ["sh", "/start.sh"], "Env": variables}


def _postgres_version() -> dict[str, str]:
    return {"postgresql": run(postgres_binaries() / "postgres", "--version").split()[2]}


def postgres_binaries() -> Path:
    """Return the folder of PostgreSQL's programs."""
    binaries = find_binaries()
    if binaries is None:
        raise build.CannotBuildError("PostgreSQL is not installed: apt-get install postgresql")
    return binaries


def _fingerprint(file: Path | bytes) -> str:
    """Identify a file cheaply. Our own files are read, because their times differ between checkouts."""
    if isinstance(file, Path) and not file.is_relative_to(PROGRAMS.parent):
        status = file.stat()
        return f"{status.st_size} {status.st_mtime_ns}"
    return hashlib.sha256(file if isinstance(file, bytes) else file.read_bytes()).hexdigest()


NEEDS_PYTHON = {"python3": (str(PYTHON),)}
NEEDS_NODE = {"nodejs": ("node",)}
NEEDS_JAVA = {"default-jdk-headless": ("java", "javac")}

IMAGES = (
    Image(SIDECAR, _python, partial(debian_versions, "python3"), NEEDS_PYTHON),
    Image(QUICK_SIDECAR, _compiled_python, partial(debian_versions, "python3"), NEEDS_PYTHON),
    Image("nginx", _nginx, partial(debian_versions, "nginx"), {"nginx": ("/usr/sbin/nginx",)}, _local_nginx),
    Image("node", _node, node_version, NEEDS_NODE, lambda: LocalProgram(("node", "server.js"), PROGRAMS)),
    Image(
        "gunicorn",
        _gunicorn,
        partial(debian_versions, "gunicorn", "python3-redis"),
        {"gunicorn": ("/usr/bin/gunicorn",), "python3-redis": (f"{LIBRARIES}/redis",)},
        lambda: LocalProgram(THREADED_GUNICORN, PROGRAMS),
    ),
    Image("go", _go, go_version, local=_local_go),
    Image("java", _java, java_version, NEEDS_JAVA, lambda: LocalProgram(JAVA, _compile_java())),
    Image(
        "redis",
        _redis,
        partial(debian_versions, "redis-server"),
        {"redis-server": ("redis-server",)},
        lambda: LocalProgram(("redis-server", "--save", "")),
    ),
    Image(
        "mariadb",
        _mariadb,
        partial(debian_versions, "mariadb-server-core"),
        {"mariadb-server-core": (str(MARIADBD),), "mariadb-client-core": ("mariadb",)},  # these have no system service
        lambda: LocalProgram(("sh", str(PROGRAMS / "mariadb.sh"), "--user=root")),
    ),
    Image("postgres", _postgres, _postgres_version),
)
