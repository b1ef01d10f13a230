"""Which requests must be addressed to one of the server's own host names."""

import pytest


@pytest.mark.parametrize("path", ["/v1/policies", "/v1/rollouts/web/abort", "/v1/alerts/test"])
def test_a_page_under_a_foreign_host_name_cannot_govern_but_a_program_can(server, path):
    program = {"Host": "other"}
    page = program | {"Origin": "http://other"}
    assert server.http(path, method="POST", headers=page)[0] == 421
    assert server.http(path, method="POST", headers=program)[0] in (400, 404, 409)
