"""The stored keys of queues and scheduled jobs, as each release writes them."""

import json

import quorate
from servers import QUORATE, run

QUEUE, JOB = "__quorate/queue/mail/", "__quorate/once/report/"
NEWER = "__quorate/queue/orders/"
DUE, FAR = "00000-0-0000000000010000000000000000000008002", "00000-0-0999999999999990000000000000000008003"
KEYS = {
    # Release 0.4.0.
    QUEUE + "dead/00000-0000000000000000005-1798761600000000000-1f": '{"deliveries":10}\nold',
    JOB + "done/001798761600000": '{"token":7}',
    # Release 0.5.0. The delay's lease has ended.
    QUEUE + "dead/00000-0000000000000000006-1798761600000000001-2f": '{"deliveries":3,"error":"a\\nb","deaths":2}\nnew',
    QUEUE + "claimed/00000-0000000000000000007-0-3f-a%2Fb": '{"deliveries":1,"error":"busy","delayed":true}\nlater',
    # Release 0.6.0.
    NEWER + "returned/00007-0000000000000000008-000-8000-a%2Fb": '{"deliveries":0,"put":1,"trace":"00-ab-cd-01"}\nnew',
    NEWER + "names/a%2Fb/8000": "",
    NEWER + "claimed/00000-0000000000000000008-001": '{"deliveries":1,"put":1,"claim":[9,77],"shared":true}\norphan',
    NEWER + "delayed/" + DUE: '{"deliveries":0,"put":1,"due":1000}\ndue',
    NEWER + "due/000000000001000-" + DUE: "",
    NEWER + "delayed/" + FAR: '{"deliveries":0,"put":1,"due":99999999999999}\nfar',
    NEWER + "due/099999999999999-" + FAR: "",
    NEWER + "idempotency/once": '{"time":1,"revision":8,"number":0}',
    NEWER + "settings": '{"max_deliveries":2}',
    NEWER + "paused": "",
    JOB + "schedule": '{"id":"1","when":"0 0 1 1 *","zone":"Europe/London","since":1798761600000}',
    JOB + "done/001798848000000": (
        '{"token":9,"outcome":"failed","host":"web-1","started":1798848000003,"duration_ms":40,"error":"no disk"}'
    ),
    JOB + "unfinished/001798934400000": '{"attempts":1,"requested":true,"run":{"host":"web-2","started":1}}',
}


def test_items_and_runs_are_read_whole(servers):
    server = servers.start("serve")
    with quorate.Client(server.client) as client:
        for key, value in KEYS.items():
            client.put(key, value)
        queue = client.queue("mail")
        dead = [(item.value, item.deliveries, item.last_error) for item in queue.dead_letters()]
        assert dead == [(b"old", 10, None), (b"new", 3, "a\nb")]
        with queue.claim(timeout=0) as claim:
            assert (claim.value, claim.name, claim.deliveries, claim.last_error) == (b"later", "a/b", 2, "busy")

        queue = client.queue("orders")
        assert queue.status() == quorate.QueueStatus(3, 0, 0, 0, True, delayed=1, paused=True)
        assert [
            (item.value, item.name, item.priority, item.deliveries, item.traceparent) for item in queue.items()
        ] == [
            (b"due", None, 0, 0, None),
            (b"orphan", None, 0, 1, None),
            (b"new", "a/b", 7, 0, "00-ab-cd-01"),
        ]
        assert queue.put("again", idempotency_key="once") is None

        status = run(QUORATE, "schedule", "status", "report", "--output", "json", "--endpoints", server.client).stdout
        assert [one["outcome"] for one in json.loads(status)["runs"]] == ["unfinished", "failed", "succeeded"]
        assert all(text in status for text in ("Europe/London", "web-1", "no disk"))

        times, report = [], client.schedule("report", "0 0 1 1 *", "Europe/London", grace=0)
        report.run(lambda job: (times.append(job.scheduled.timestamp()), report.stop()))
        assert times == [1798934400]
