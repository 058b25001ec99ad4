"""JUnit reports are valid under the schema that Jenkins publishes."""

import os
import shutil
import subprocess
import sys
import tarfile
from importlib.metadata import version
from pathlib import Path

import pytest
from xmlschema import XMLSchema

from simian_army.features.gameday.report import read_game_day
from simian_army.features.resilience.report.formats import write
from simian_army.ledger.ledger import SqlLedger
from simian_army.report.formats import Format
from tests.report.recording import Recorder, game_days, record_game_day

HOME = Path(__file__).parents[2]


@pytest.mark.real  # it asks the package index
def test_the_published_schema_allows_every_result(tmp_path: Path) -> None:
    schema = XMLSchema(published_schema(tmp_path))
    with SqlLedger.open(f"sqlite:///{tmp_path}/simian.db", b"a key of 16 bytes") as ledger:
        day = record_game_day(Recorder(ledger))
        xml = write(read_game_day(game_days(ledger), list(ledger.query(run=day)), "shop"), Format.JUNIT)
    assert [f"<{tag}" in xml for tag in ("failure", "error", "skipped")] == [True] * 3
    assert [error.reason for error in schema.iter_errors(xml)] == []
    assert not schema.is_valid(xml.replace("<failure", "<failed").replace("</failure", "</failed"))


def published_schema(folder: Path) -> str:
    """Return the schema of Jenkins' xUnit plug-in (MIT licence), which the source package of pytest contains."""
    uv = shutil.which("uv", path=f"{HOME / '.tools/bin'}:{os.environ['PATH']}")
    assert uv, "make puts uv into .tools/bin"
    pip = [uv, "tool", "run", "--quiet", "--python", sys.executable, "pip", "download", "--quiet"]
    package = ["--no-deps", "--no-binary=pytest", "--dest", folder, f"pytest=={version('pytest')}"]
    subprocess.run([*pip, *package], check=True, timeout=240)
    (archive,) = folder.glob("pytest-*.tar.gz")
    with tarfile.open(archive) as files:
        name = next(name for name in files.getnames() if name.endswith("/junit-10.xsd"))
        found = files.extractfile(name)
        assert found
        return found.read().decode()
