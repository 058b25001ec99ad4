"""Generate the table of alerts in docs/guides/monitoring.md from the chart's alerting rules."""

import yaml

from tools.docs.tables import DOCS, table

PAGE = DOCS / "guides/monitoring.md"
ALERTS = DOCS.parent / "helm/simian-army/files/alerts.yaml"


def part(name: str) -> str:
    """Return the only table of that page."""
    assert name == "alerts", name
    (group,) = yaml.safe_load(ALERTS.read_text())["groups"]
    rows = [(rule["alert"], rule["labels"]["severity"], rule["annotations"]) for rule in group["rules"]]
    return table(
        ("alert", "severity", "meaning"),
        (
            (f"`{alert}`", severity, f"[{about['summary']}]({_link(about['runbook'])})")
            for alert, severity, about in rows
        ),
    )


def _link(runbook: str) -> str:
    return runbook.removeprefix(f"docs/guides/{PAGE.name}").removeprefix("docs/guides/")
