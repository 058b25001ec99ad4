# mypy: ignore-errors
"""A job for RQ."""

import os
import threading

from rq import get_current_job


def build_report():
    """Take JOB_SECONDS, and log the start and the end."""
    print(f"report {get_current_job().id} started", flush=True)
    threading.Event().wait(float(os.environ["JOB_SECONDS"]))
    print(f"report {get_current_job().id} finished", flush=True)
