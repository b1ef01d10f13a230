"""The Python holder's shapes: its handlers and threads. It is a script, and a WSGI application."""

import asyncio
import atexit
import signal
import threading

from turns import settings, wait_for_stop


def main():
    # gunicorn's worker would otherwise outlive a runner that is killed.
    signal.alarm(600)
    if settings.shape == "exit-handler-before":
        atexit.register(lambda: worker.join())
    # The import sets the SDK's exit handler.
    import quorate
    import recipes

    is_async = settings.language == "asyncio"
    client = quorate.AsyncClient() if is_async else quorate.Client()
    if settings.shape == "exit-handler-after":
        atexit.register(lambda: worker.join())
    if settings.graceful:
        for number in signal.SIGTERM, signal.SIGINT:
            signal.signal(number, lambda *_: None)
    if settings.stop == "close-in-handler" and not is_async:
        signal.signal(signal.SIGTERM, lambda *_: client.close())
    if settings.close_on_sigterm:
        quorate.close_on_sigterm()

    def contend():
        asyncio.run(recipes.contend_async(client)) if is_async else recipes.contend(client)

    if not settings.shape.startswith(("worker-thread", "exit-handler")):
        return contend()
    worker = threading.Thread(target=contend, daemon=True)
    worker.start()
    # SIGINT must not interrupt join(): before Python 3.13, the thread then counts as ended.
    wait_for_stop()
    if settings.stop != "exit-under-work":
        worker.join()


def application(_environ, start_response):
    main()
    start_response("200 OK", [])
    return []


if __name__ == "__main__":
    main()
