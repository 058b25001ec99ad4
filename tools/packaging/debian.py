"""The Debian packages in the container image. They are pinned by SHA-256, and unpacked without running their scripts.

`make lock` writes the newest versions to debian.lock.
"""

import hashlib
import io
import re
import subprocess
import tarfile
import tempfile
import urllib.error
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import timedelta
from email import message_from_string
from pathlib import Path

from tools.cluster import build
from tools.cluster.build import CannotBuildError
from tools.cluster.waiting import CLOCK

LOCK = Path(__file__).with_name("debian.lock")
MIRROR = "http://deb.debian.org"
OLD_VERSIONS = "http://snapshot.debian.org/archive"
"""The archive of versions that the mirror has dropped, with paths of the form ARCHIVE/TIME/PATH."""

PYTHON = "3.14"
RELEASE = "forky"  # the first with that Python
SUITES = (f"debian {RELEASE}", f"debian {RELEASE}-updates", f"debian-security {RELEASE}-security")
KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
ARCHITECTURES = ("amd64", "arm64")
PACKAGES = (
    "base-files", "ca-certificates", "gcc-16-base", "libbz2-1.0", "libc6", "libexpat1", "libffi8", "libgcc-s1",
    "liblzma5", f"libpython{PYTHON}-minimal", f"libpython{PYTHON}-stdlib", "libsqlite3-0", "libssl3t64", "libstdc++6",
    "libuuid1", "libzstd1", f"python{PYTHON}-minimal", "zlib1g",
    "iproute2", "libbpf1", "libcap2", "libelf1t64", "libgmp10", "libjansson4", "libmnl0", "libnftables1", "libnftnl11",
    "libxtables12",
)  # fmt: skip
"""Python and what it and the locked wheels link to, then the injector's `tc`, libnftables and their libraries."""

KEPT = re.compile(
    r"""lib | lib64 | usr/lib64/.* | usr/lib/ld-linux[^/]* | usr/lib/[^/]+-linux-gnu/[^/]+\.so[^/]*
    | usr/sbin/tc
    | usr/bin/python3\.14 | usr/lib/python3\.14/(?!test/|sitecustomize|lib-dynload/(_curses|_dbm|_test|readline|xx)).*
    | (etc|usr/lib)/os-release | usr/share/(doc/[^/]+(/copyright)? | common-licenses/.* | ca-certificates/.*\.crt)""",
    re.VERBOSE,
)
"""The files to unpack: no program but Python and `tc`, and no Python modules whose libraries are missing."""


@dataclass(frozen=True, slots=True)
class Package:
    """One package; ``package["Version"]`` is a field of its control file."""

    digest: str
    control: str
    data: bytes
    """The archive with its files."""

    def __getitem__(self, field: str) -> str:
        return message_from_string(self.control)[field]


def lock() -> None:
    """Write the newest version of each package to the lock file. It needs apt and the keys of Debian's archive."""
    found = {}
    for architecture in ARCHITECTURES:
        with tempfile.TemporaryDirectory() as folder:
            apt = _apt(Path(folder), architecture)
            subprocess.run([*apt, "update", "-qq"], check=True)
            words = [*apt, "download", "-qq", "--print-uris", *PACKAGES]
            said = subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout
        for line in said.splitlines():
            url, _, _, digest = line.split()
            found[url.strip("'").removeprefix(f"{MIRROR}/")] = digest.removeprefix("SHA256:")
    tomorrow = CLOCK.now() + timedelta(days=1)  # by then, the archive of old versions has today's
    lines = [f"# {tomorrow:%Y%m%dT000000Z}", *(f"{digest}  {path}" for path, digest in sorted(found.items()))]
    LOCK.write_text("\n".join(lines) + "\n")


def _apt(folder: Path, architecture: str) -> list[str]:
    """Return the start of an apt-get command that knows this architecture of Debian alone, whatever runs here."""
    folder.chmod(0o755)
    for name in ("state/lists/partial", "cache/archives/partial"):
        (folder / name).mkdir(parents=True)
    (folder / "status").touch()
    (folder / "sources").write_text("".join(f"deb [signed-by={KEYS}] {MIRROR}/{suite} main\n" for suite in SUITES))
    settings = {
        "APT::Architecture": architecture,
        "APT::Architectures::": architecture,
        "Dir::State": folder / "state",
        "Dir::State::status": folder / "status",
        "Dir::Cache": folder / "cache",
        "Dir::Etc::sourcelist": folder / "sources",
        "Dir::Etc::sourceparts": "/dev/null",
    }
    return ["apt-get", *(f"-o{name}={value}" for name, value in settings.items())]


def packages(architecture: str) -> Iterator[Package]:
    """Yield the locked packages of an architecture."""
    first, *lines = LOCK.read_text().splitlines()
    for line in lines:
        digest, path = line.split()
        if path.endswith((f"_{architecture}.deb", "_all.deb")):
            archive, _, rest = path.partition("/")
            urls = (f"{MIRROR}/{path}", f"{OLD_VERSIONS}/{archive}/{first.strip('# ')}/{rest}")
            members = dict(_members(download(urls, digest)))
            with tarfile.open(fileobj=io.BytesIO(members["control.tar.xz"])) as control:
                file = control.extractfile("./control")
                assert file
                yield Package(digest, file.read().decode(), members["data.tar.xz"])


def unpack(architecture: str, root: Path) -> None:
    """Unpack the locked packages of an architecture, and say where vulnerability scanners look which ones these are."""
    status = root / "var/lib/dpkg/status.d"
    status.mkdir(parents=True)
    for package in packages(architecture):
        text = package.control.replace("\n", "\nStatus: install ok installed\n", 1)
        (status / package["Package"]).write_text(text)
        with tarfile.open(fileobj=io.BytesIO(package.data)) as data:
            for entry in data:
                if KEPT.fullmatch(entry.name.removeprefix("./")):
                    data.extract(entry, root, filter="tar")


def download(urls: Sequence[str], digest: str) -> bytes:
    """Return the file with this SHA-256 from the cache, or from the first URL that has it."""
    kept = build.cache() / "debian" / digest
    if not kept.exists():
        data = _first_answer(urls)
        if (found := hashlib.sha256(data).hexdigest()) != digest:
            raise CannotBuildError(f"{urls[0]} has the SHA-256 {found}, not {digest}")
        kept.parent.mkdir(parents=True, exist_ok=True)
        new = kept.with_suffix(".new")
        new.write_bytes(data)
        new.rename(kept)
    return kept.read_bytes()


def _first_answer(urls: Sequence[str]) -> bytes:
    for url in urls:
        try:
            with urllib.request.urlopen(url, timeout=60) as answer:
                data: bytes = answer.read()
                return data
        except urllib.error.HTTPError as error:
            error.close()
    raise CannotBuildError(f"nobody has {urls[0]} any more: lock newer packages with `make lock`")


def _members(archive: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the files in an `ar` archive: https://manpages.debian.org/deb(5)."""
    start = len("!<arch>\n")
    while start < len(archive):
        header = archive[start : start + 60]
        size = int(header[48:58])
        yield header[:16].decode().strip(" /"), archive[start + 60 : start + 60 + size]
        start += 60 + size + size % 2


if __name__ == "__main__":
    lock()
