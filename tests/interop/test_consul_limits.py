"""The fixed limits on Consul's sessions and tracked prefixes, at their real sizes."""

import contextlib
import http.client
import json
from concurrent.futures import ThreadPoolExecutor

from consul_keys_support import Keys, enable_auth, start
from servers import TIMEOUT

MAX_SESSIONS, MAX_TRACKED, CLIENTS = 65_536, 4_096, 64


def create_all(keys):
    """Creates sessions until the limit rejects one, and returns their IDs."""

    def client(_):
        created = []
        with contextlib.closing(http.client.HTTPConnection(keys.address, timeout=TIMEOUT)) as connection:
            while len(created) <= MAX_SESSIONS:
                connection.request("PUT", "/v1/session/create", headers=keys.headers)
                response = connection.getresponse()
                text = response.read().decode()
                if response.status != 200:
                    assert response.status == 429 and "session limit" in text, text
                    break
                created.append(json.loads(text)["ID"])
        return created

    with ThreadPoolExecutor(CLIENTS) as pool:
        # Requests in flight count, so the last places are filled one by one.
        return [session for created in pool.map(client, range(CLIENTS)) for session in created] + client(None)


def test_a_user_at_the_limit_on_sessions_leaves_room_for_others(servers):
    server, anonymous = start(servers, "--bcrypt-cost", 4)
    enable_auth(server, greedy=[], modest=[])
    greedy, modest = (Keys(anonymous.address, f"{user}:secret") for user in ("greedy", "modest"))
    sessions = create_all(greedy)
    assert len(sessions) == MAX_SESSIONS
    assert modest.destroy(modest.session())
    greedy.destroy(sessions[0])
    assert len(create_all(greedy)) == 1


def test_the_oldest_tracked_prefixes_make_room_and_no_index_falls(servers):
    server, keys = start(servers)

    def index(prefix):
        return keys.read(f"{prefix}?keys").index

    def compact():
        revision = json.loads(server.etcdctl("put", "unread", "", "-w", "json").stdout)["header"]["revision"]
        server.etcdctl("compact", "--physical", revision)
        return revision

    prefixes = []
    for letter in "abcdefghijklmnop":
        keys.put(letter * 256)
        batch = [letter * length for length in range(1, 257)]
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(index, batch))
        prefixes += batch
    assert len(prefixes) == MAX_TRACKED
    keys.put("z")
    before = {prefix: index(prefix) for prefix in "adepz"}
    first = compact()
    assert {prefix: index(prefix) for prefix in before} == before | dict.fromkeys("adz", first)
    # These reads have made the cluster track them.
    compact()
    assert {prefix: index(prefix) for prefix in before} == before | dict.fromkeys("adz", first)
