"""A gunicorn configuration that renames the function which the SDK looks for, as a later version might."""

from gunicorn.arbiter import Arbiter

Arbiter.spawn_worker.__code__ = Arbiter.spawn_worker.__code__.replace(co_name="start_worker")
