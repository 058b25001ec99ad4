"""Copy the project's version and public repository from pyproject.toml to the files that mention them.

These are the chart, the images and commands in docs/, the example pipelines and the GitLab job templates.
"""

import re

from tools.docs.tables import DOCS
from tools.packaging import project

FILES = (
    DOCS.parent / "helm/simian-army/Chart.yaml",
    DOCS.parent / ".gitlab/simian-army.yml",
    *sorted(DOCS.rglob("*.md")),
    *sorted(DOCS.parent.glob("examples/pipelines/*.yaml")),
)
_VERSION = re.compile(
    r"(^version: |^appVersion: |registry\.example\.com/simian-army:|simian-army==|/simian-army[@/]v(?=\d))[\w.-]+",
    re.MULTILINE,
)
_OWNER = re.compile(r"[\w-]+(?=/simian-army[@/]v\d)")


def renewed(text: str, repository: str | None = None) -> str:
    """Return the text with the current version, and with the repository's owner once that is public."""
    about = project.about()
    repository = repository or about.get("urls", {}).get("Repository") or "https://github.com/OWNER/simian-army"
    return _OWNER.sub(repository.split("/")[3], _VERSION.sub(rf"\g<1>{about['version']}", text))
