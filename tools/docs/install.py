"""Generate the installation commands, which use a clone until pyproject.toml names a public repository."""

from tools.docs.tables import DOCS
from tools.packaging import project

PAGE = DOCS.parent / "README.md"
MANUAL_PAGE = DOCS / "getting-started/install.md"
UV = "[uv](https://docs.astral.sh/uv/)"
CHART = "The agent starts in [dry-run mode](../guides/cluster.md)"
FROM_A_CLONE = f"""\
No version is published yet, so run these commands in a clone of this repository. \
On your machine, with {UV} (or `pipx install .`, or `pip install .`):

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
On your machine, with {UV} (or `pipx install simian-army`, or `pip install simian-army`):

```sh
uv tool install simian-army
```

In a cluster, with Helm. {CHART}:

```sh
helm install army oci://REGISTRY/charts/simian-army --kube-context my-context --namespace simian-army --create-namespace
```"""
README = f"""\
To try it, you need only Python 3.14 or 3.15 and make. In a clone of this repository, run:

```sh
make demo   # watch the three monkeys in a simulated cluster
make test   # run this project's own tests
```

INTRODUCTION with {UV}, or use `pipx install PACKAGE` or `pip install PACKAGE`:

```sh
uv tool install PACKAGE
simian sandbox   # run the monkeys yourself, from a terminal or the web console
```"""


def part(name: str) -> str:
    """Return the README's first commands, as they work today."""
    assert name == "install", name
    return first_commands(project.repository())


def manual_part(name: str) -> str:
    """Return the commands of the manual's installation page, as they work today."""
    assert name == "install", name
    return commands(project.repository(), project.about()["version"])


def first_commands(image: str) -> str:
    """Return the commands that install, run and test the project, which is published if its image has a registry."""
    if "/" in image:
        return README.replace("INTRODUCTION", "Then install the `simian` command").replace("PACKAGE", "simian-army")
    introduction = "No version is published yet, so install the `simian` command from the clone"
    return README.replace("INTRODUCTION", introduction).replace("PACKAGE", ".")


def commands(image: str, version: str) -> str:
    """Return the commands for an image, which is published if its name has a registry."""
    registry = image.rpartition("/")[0]
    return PUBLISHED.replace("REGISTRY", registry) if registry else FROM_A_CLONE.replace("VERSION", version)
