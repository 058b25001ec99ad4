# mypy: ignore-errors
"""A Celery application. CELERY_SETTINGS holds the settings that differ from the defaults, as JSON."""

import json
import os
import threading

from celery import Celery

app = Celery("shop")
app.conf.update(json.loads(os.environ.get("CELERY_SETTINGS", "{}")))


@app.task(bind=True)
def build_report(task):
    """Take JOB_SECONDS, and log the start and the end."""
    print(f"report {task.request.id} started", flush=True)
    threading.Event().wait(float(os.environ["JOB_SECONDS"]))
    print(f"report {task.request.id} finished", flush=True)
