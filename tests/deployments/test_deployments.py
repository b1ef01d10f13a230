"""The example shop through what deployments do, in an order that the seed draws."""

import pytest
from deployment import Deployment
from web_hosts import Cluster, Gunicorn, Pm2, Uvicorn, Uwsgi


@pytest.mark.parametrize("kind", [Gunicorn, Uvicorn, Uwsgi, Cluster, Pm2])
def test_steps(shop, kind, draw, table):
    deployment = Deployment(shop, kind, draw, table)
    steps = [
        deployment.reload,
        deployment.replace_worker,
        deployment.replace_only_worker,
        deployment.rolling_restart,
        deployment.lose_host,
        deployment.replace_ledger,
    ]
    draw.shuffle(steps)
    if kind in (Gunicorn, Uvicorn, Uwsgi):
        steps.append(deployment.recycle)
    for step in steps:
        step()
    deployment.assert_orders_booked()
