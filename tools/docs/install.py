"""Generate the installation commands, which use a clone until pyproject.toml names a public repository."""

from __future__ import annotations

from tools.docs.tables import DOCS
from tools.packaging import project

PAGE = DOCS.parent / "README.md"
MANUAL_PAGE = DOCS / "getting-started/install.md"
UV = "[uv](https://docs.astral.sh/uv/)"
CHART = "The agent starts in [dry-run mode](docs/guides/cluster.md#install)"
FROM_A_CLONE = f"""\
No version is published yet, so run these commands in a clone of this repository. \
On your machine, with {UV} (or `pip install .`):

```sh
uv tool install .
```

In a cluster, with Helm and your own image registry. {CHART}:

```sh
make push IMAGE=registry.example.com/simian-army:VERSION
helm install army helm/simian-army --kube-context my-context --namespace simian-army --create-namespace \\
  --set image.repository=registry.example.com/simian-army
```"""
PUBLISHED = f"""\
On your machine, with {UV} (or `pip install simian-army`):

```sh
uv tool install simian-army
```

In a cluster, with Helm. {CHART}:

```sh
helm install army oci://REGISTRY/charts/simian-army --kube-context my-context --namespace simian-army --create-namespace
```"""


def part(name: str) -> str:
    """Return the commands that work today."""
    assert name == "install", name
    return commands(project.repository(), project.about()["version"])


def manual_part(name: str) -> str:
    """Return the same commands for the manual's installation page, with links that are relative to it."""
    return part(name).replace("](docs/", "](../")


def commands(image: str, version: str) -> str:
    """Return the commands for an image, which is published if its name has a registry."""
    registry = image.rpartition("/")[0]
    return PUBLISHED.replace("REGISTRY", registry) if registry else FROM_A_CLONE.replace("VERSION", version)
