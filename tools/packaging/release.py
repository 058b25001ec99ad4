"""Write all release artifacts to dist/: `make release VERSION=0.2.0`.

The build is reproducible: the same commit gives the same bytes, regardless of the date or directory.
"""

import hashlib
import json
import os
import re
import shutil
import sys
import tempfile
from itertools import chain
from pathlib import Path
from typing import Any
from urllib.parse import quote

from tools.cluster import build
from tools.cluster.build import CannotBuildError
from tools.packaging import debian, image, project
from tools.packaging.project import HOME, run, uv

CHART = "helm/simian-army"


def main(version: str = "") -> None:
    """Write the release to dist/, if ``version`` is the one in pyproject.toml."""
    if version != (current := project.about()["version"]):
        sys.exit(
            f"VERSION is {version or 'not given'}, and the version in pyproject.toml is {current}: see RELEASING.md"
        )
    dist = HOME / "dist"
    shutil.rmtree(dist, ignore_errors=True)
    write(dist, project.repository(), version)
    print(*sorted(f"dist/{file.name}" for file in dist.iterdir()), sep="\n")


def write(dist: Path, repository: str, version: str) -> None:
    """Write all files of a release whose image is published as REPOSITORY:VERSION."""
    wheel = project.write_packages(dist)
    image.build(dist / f"simian-army-{version}-image.tar", f"{repository}:{version}", wheel)
    write_chart(dist, repository)
    write_bill_of_materials(dist)
    write_checksums(dist)


def write_checksums(dist: Path) -> None:
    """Write the checksums of all files, as `sha256sum --check` reads them."""
    sums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(dist.iterdir())]
    (dist / "SHA256SUMS").write_text("".join(sums))


def write_chart(dist: Path, repository: str) -> None:
    """Write the chart as a package, and what it installs by default as one file for kubectl."""
    with tempfile.TemporaryDirectory() as folder:
        chart = Path(shutil.copytree(HOME / CHART, Path(folder, "simian-army")))
        for name in ("values.yaml", "files/defaults.json"):
            text = (chart / name).read_text()
            (chart / name).write_text(re.sub(r'(repository"?: "?)simian-army', rf"\1{repository}", text, count=1))
        for file in chart.rglob("*"):
            os.utime(file, (0, 0))
        helm = build.helm()
        run(helm, "package", chart, f"--destination={dist}")
        objects = run(helm, "template", "simian-army", chart, "--namespace=simian-army", "--no-hooks")
    (dist / "install.yaml").write_text(f"apiVersion: v1\nkind: Namespace\nmetadata: {{name: simian-army}}\n{objects}")


def write_bill_of_materials(dist: Path) -> None:
    """Write what the image consists of, in CycloneDX: the locked Python packages and Debian packages."""
    said = uv("export", "--format=cyclonedx1.5", "--preview-features=sbom-export", *image.DEPENDENCIES)
    found: dict[str, Any] = json.loads(said)
    del found["serialNumber"], found["metadata"]["timestamp"]  # they differ each time
    components = {one["purl"]: one for one in map(_component, chain(*map(debian.packages, debian.ARCHITECTURES)))}
    found["components"] += components.values()
    (dist / "sbom.cdx.json").write_text(json.dumps(found, indent=2))


def _component(package: debian.Package) -> dict[str, Any]:
    name, version, architecture = (package[field] for field in ("Package", "Version", "Architecture"))
    url = f"pkg:deb/debian/{quote(name)}@{quote(version, safe=':')}?arch={architecture}&distro={debian.RELEASE}"
    hashes = [{"alg": "SHA-256", "content": package.digest}]
    return {"type": "library", "bom-ref": url, "name": name, "version": version, "purl": url, "hashes": hashes}


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except CannotBuildError as error:
        sys.exit(str(error))
