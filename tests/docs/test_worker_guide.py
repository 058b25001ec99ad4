"""The guide to workers shows the job commands that `make weaknesses` runs."""

import pytest

from tools.docs.tables import DOCS


@pytest.mark.parametrize("name", ["celery_job.py", "rq_job.py", "bullmq_job.cjs"])
def test_guide_shows_the_tested_job_command(name: str) -> None:
    assert (DOCS.parent / "examples/workers" / name).read_text() in (DOCS / "guides/test-a-worker.md").read_text()
