"""Start a real Prometheus that already has samples."""

import subprocess
from contextlib import contextmanager

from tests.safety.probes.monitoring import binary, running


@contextmanager
def prometheus_with(folder, lines):
    """Yield the URL of a server with these samples. Each line has a series, a value and a Unix time."""
    (folder / "samples.txt").write_text("\n".join([*lines, "# EOF\n"]))
    command = [binary("promtool"), "tsdb", "create-blocks-from", "openmetrics", "samples.txt", "data"]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)
    with running("prometheus", folder, "{}", f"--storage.tsdb.path={folder / 'data'}") as url:
        yield url
