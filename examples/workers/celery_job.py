"""Submit one Celery task and wait for it. Start the worker with `--queues simian` and the same result backend."""

import os

from celery import Celery

app = Celery(broker=os.environ["CELERY_BROKER_URL"], backend=os.environ["CELERY_RESULT_BACKEND"])
app.send_task("shop.build_report", queue="simian").get()
