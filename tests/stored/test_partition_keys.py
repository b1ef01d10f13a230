"""The stored keys and the metadata of partitions, as release 0.5.0 writes them."""

import quorate

GROUP = "app/__quorate/partitions/tenants/"
KEYS = {
    "set": "{}",
    "set/a": "",
    "set/b/c": "",
    "set/held": "",
    "set/reserved": "",
    "paused/held": "",
    "checkpoints/a": "17",
    "plans/web-1": '{"weight":100,"grace_s":30}\nb/c\na',
    "plans/web-2": '{"weight":100,"grace_s":30}\nreserved',
}


def test_a_worker_resumes_its_plan_and_its_checkpoints(servers):
    with quorate.Client(servers.start("serve").client) as client:
        for key, value in KEYS.items():
            client.put(GROUP + key, value)
        group, received = client.partitions("app/tenants", worker="web-1"), {}

        def work(partition):
            received[partition.name] = partition.checkpoint
            if len(received) == 2:
                group.stop()
            partition.wait_stopping()

        group.run(work)
        assert received == {"a": b"17", "b/c": None}


def test_a_pick_reads_the_owners_from_the_metadata(servers):
    with quorate.Client(servers.start("serve").client) as client:
        stated = {"127.0.0.1:1": "10;7;AgI;", "127.0.0.1:2": "10;12;Ag;IA"}
        handles = [client.register("web", at, metadata={"quorate.partitions": value}) for at, value in stated.items()]
        assert len(client.discover("web").instances) == len(handles)
        picked = [client.pick("web", hash=key).address for key in ("user-42", "zürich", "b")]
        assert picked == ["127.0.0.1:2", "127.0.0.1:1", "127.0.0.1:2"]
