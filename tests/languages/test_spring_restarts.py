"""A Spring Boot service with the starter's defaults loses no POST at a restart."""

import signal

import pytest
from programs import HERE, spring_program
from restarts import lost_posts
from servers import TIMEOUT

ENVIRONMENT = {
    "QUORATE_REQUEST_TIMEOUT": f"{TIMEOUT}s",
    "SPRING_APPLICATION_NAME": "shop",
    "SERVER_ADDRESS": "127.0.0.1",
    "SERVER_PORT": "0",
}


# 42 starts of Spring Boot, beside a caller that takes a core.
@pytest.mark.timeout(3600)
def test_forty_restarts_lose_no_post(servers):
    command = spring_program(HERE / "Orders.java", servers.directory)
    # As JVM_TOOL in bindings/jvm/jvm.mk.
    command[1:1] = ["-XX:-PrintWarnings", "-Xverify:none"]
    assert lost_posts(servers, command, restarts=40, env=ENVIRONMENT, exit_codes=[128 + signal.SIGTERM]) == []
