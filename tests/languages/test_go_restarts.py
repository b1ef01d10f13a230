"""A Go service that follows its README loses no POST at a restart."""

from programs import go_program
from restarts import lost_posts


def test_forty_restarts_lose_no_post(servers):
    assert lost_posts(servers, go_program("./shop", servers.directory / "shop"), restarts=40) == []
