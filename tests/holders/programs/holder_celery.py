"""The Python holder as a task that a Celery worker sends to its own prefork pool."""

import celery
import celery.signals
import holder

app = celery.Celery(broker="memory://")
task = app.task(holder.main)


@celery.signals.worker_ready.connect
def send_task(**_):
    task.delay()
