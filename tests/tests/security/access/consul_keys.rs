//! The routes of Consul's keys and sessions. Their rules depend on a session's owner and filter lists, so
//! `tests/frontends/test_consul_keys.py` tries them. `closed` fails if a route is missing here.

pub(super) const PATHS: [&str; 9] = [
    "/v1/kv/",
    "/v1/kv/{*key}",
    "/v1/txn",
    "/v1/session/create",
    "/v1/session/destroy/{id}",
    "/v1/session/renew/{id}",
    "/v1/session/info/{id}",
    "/v1/session/node/{node}",
    "/v1/session/list",
];
