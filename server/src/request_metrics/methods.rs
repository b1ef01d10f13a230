//! The values of the `api` and `method` labels. They are a fixed list, so no request can create another.

use http::Request;
use http::header::CONTENT_TYPE;

/// Every RPC on the client port. Searched in order: the frequent ones come
/// first, and those are the ones that the `Calls` stream carries too.
const RPCS: &[&str] = &[
    "etcdserverpb.KV/Put",
    "etcdserverpb.KV/Range",
    "etcdserverpb.KV/Txn",
    "etcdserverpb.KV/DeleteRange",
    "etcdserverpb.Lease/LeaseGrant",
    "etcdserverpb.Lease/LeaseRevoke",
    "etcdserverpb.KV/Compact",
    "etcdserverpb.KV/RangeStream",
    "etcdserverpb.Lease/LeaseKeepAlive",
    "etcdserverpb.Lease/LeaseTimeToLive",
    "etcdserverpb.Lease/LeaseLeases",
    "etcdserverpb.Watch/Watch",
    "v3lockpb.Lock/Lock",
    "v3lockpb.Lock/Unlock",
    "v3electionpb.Election/Campaign",
    "v3electionpb.Election/Proclaim",
    "v3electionpb.Election/Leader",
    "v3electionpb.Election/Observe",
    "v3electionpb.Election/Resign",
    "quorate.v1.Calls/Exchange",
    "quorate.v1.Registry/Session",
    "quorate.v1.Registry/Register",
    "quorate.v1.Registry/Deregister",
    "quorate.v1.Registry/Heartbeat",
    "quorate.v1.Registry/Discover",
    "quorate.v1.Registry/ListServices",
    "quorate.v1.Registry/WatchService",
    "quorate.v1.Registry/Explain",
    "quorate.v1.Traffic/Query",
    "quorate.v1.RegistryAdmin/Slots",
    "quorate.v1.RegistryAdmin/ChangeSlots",
    "quorate.v1.RegistryAdmin/Decide",
    "quorate.v1.RegistryAdmin/Decisions",
    "quorate.v1.RegistryAdmin/ClusterVersion",
    "quorate.v1.RegistryAdmin/ClusterStatus",
    "quorate.v1.Policies/ApplyPolicy",
    "quorate.v1.Policies/DeletePolicy",
    "quorate.v1.Policies/RollbackPolicy",
    "quorate.v1.Policies/GetPolicy",
    "quorate.v1.Policies/ListPolicies",
    "quorate.v1.Policies/PolicyHistory",
    "quorate.v1.Policies/PolicyStatus",
    "quorate.v1.Policies/ExplainPolicy",
    "etcdserverpb.Cluster/MemberAdd",
    "etcdserverpb.Cluster/MemberRemove",
    "etcdserverpb.Cluster/MemberUpdate",
    "etcdserverpb.Cluster/MemberList",
    "etcdserverpb.Cluster/MemberPromote",
    "etcdserverpb.Maintenance/Alarm",
    "etcdserverpb.Maintenance/Status",
    "etcdserverpb.Maintenance/Defragment",
    "etcdserverpb.Maintenance/Hash",
    "etcdserverpb.Maintenance/HashKV",
    "etcdserverpb.Maintenance/Snapshot",
    "etcdserverpb.Maintenance/MoveLeader",
    "etcdserverpb.Maintenance/Downgrade",
    "grpc.health.v1.Health/Check",
    "grpc.health.v1.Health/Watch",
    "etcdserverpb.Auth/Authenticate",
    "etcdserverpb.Auth/AuthEnable",
    "etcdserverpb.Auth/AuthDisable",
    "etcdserverpb.Auth/AuthStatus",
    "etcdserverpb.Auth/UserAdd",
    "etcdserverpb.Auth/UserGet",
    "etcdserverpb.Auth/UserList",
    "etcdserverpb.Auth/UserDelete",
    "etcdserverpb.Auth/UserChangePassword",
    "etcdserverpb.Auth/UserGrantRole",
    "etcdserverpb.Auth/UserRevokeRole",
    "etcdserverpb.Auth/RoleAdd",
    "etcdserverpb.Auth/RoleGet",
    "etcdserverpb.Auth/RoleList",
    "etcdserverpb.Auth/RoleDelete",
    "etcdserverpb.Auth/RoleGrantPermission",
    "etcdserverpb.Auth/RoleRevokePermission",
    "quorate.v1.Rollouts/ChangeRollout",
    "quorate.v1.Rollouts/GetRollout",
    "quorate.v1.Rollouts/ListRollouts",
    "quorate.v1.Alerts/ListAlerts",
    "quorate.v1.Alerts/TestAlert",
    "envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
    "envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources",
    "envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats",
    "quorate.v1.Standby/StandbyStatus",
    "quorate.v1.Standby/StandbyDemote",
    "quorate.v1.Standby/StandbyPromote",
    "quorate.v1.Standby/MirrorAttach",
    "quorate.v1.Standby/MirrorWrite",
    "quorate.v1.Standby/MirrorRegistry",
    "quorate.v1.Standby/MirrorRange",
    "quorate.v1.Access/WhoAmI",
    "quorate.v1.Access/GrantService",
    "quorate.v1.Access/RevokeService",
    "quorate.v1.Access/ServiceRights",
    "quorate.v1.Access/CreateServiceIdentity",
    "quorate.v1.Certificates/TrustBundle",
    "quorate.v1.Certificates/Enroll",
    "quorate.v1.Certificates/CreateJoinToken",
    "quorate.v1.Certificates/ListJoinTokens",
    "quorate.v1.Certificates/RevokeJoinToken",
    "quorate.v1.Certificates/IssueCertificate",
    "quorate.v1.Certificates/ListCertificates",
    "quorate.v1.Certificates/RevokeCertificates",
    "quorate.v1.Certificates/RotateCa",
];
/// How many of the first RPCs the `Calls` stream carries.
const CALLS: usize = 6;

/// Every HTTP route. The first match counts; `?NAME` matches only a request with that query parameter.
const ROUTES: &[&str] = &[
    "POST /v1/services/{service}/instances/{instance}/heartbeat",
    "PUT /v1/services/{service}/instances/{instance}",
    "GET /v1/services/{service}/instances/{instance}",
    "DELETE /v1/services/{service}/instances/{instance}",
    // A long poll's duration says nothing about the server.
    "GET /v1/services/{service}?index",
    "GET /v1/services/{service}",
    "GET /v1/services/{service}/events",
    "GET /v1/services",
    "GET /v1/policies",
    "POST /v1/policies",
    "GET /v1/policies/{service}",
    "PUT /v1/policies/{service}",
    "DELETE /v1/policies/{service}",
    "GET /v1/policies/{service}/history",
    "POST /v1/policies/{service}/rollback",
    "GET /v1/policies/{service}/status",
    "GET /v1/policies/{service}/explain",
    "POST /v1/policies/{service}/explain",
    "GET /v1/policy.schema.json",
    "GET /v1/traffic",
    "GET /v1/traffic/{service}",
    "GET /v1/graph",
    "GET /v1/graph/{service}",
    "GET /v1/inventory/edges",
    "GET /v1/openapi.json",
    "GET /metrics",
    "GET /health",
    "GET /livez",
    "GET /readyz",
    "GET /readyz/registry",
    "GET /livez/{check}",
    "GET /readyz/{check}",
    "GET /version",
    "GET /debug/vars",
    "GET /v1/rollouts",
    "GET /v1/rollouts/{service}",
    "POST /v1/rollouts/{service}/{action}",
    "GET /v1/alerts",
    "POST /v1/alerts/test",
    "GET /v1/prometheus/targets",
    "GET /v1/xds/clients",
    "POST /v1/login",
    "POST /v1/logout",
    "GET /v1/me",
    "GET /v1/cluster",
    "GET /v1/cluster/slots",
    "GET /v1/top",
    "GET /v1/audit",
    "GET /v1/inventory/services/{service}/instances",
    "GET /v1/overrides",
    "POST /v1/overrides",
    "POST /v1/overrides/clear",
    "PUT /v1/services/{service}/persistent/{instance}",
    "DELETE /v1/services/{service}/persistent/{instance}",
    "GET /v1/inventory/services",
    "GET /v1/inventory/services/{service}/timeline",
    "GET /v1/keys",
    "DELETE /v1/keys",
    "GET /v1/key",
    "PUT /v1/key",
    "DELETE /v1/key",
    "GET /v1/key/history",
    "GET /v1/locks",
    "GET /v1/lock",
    "GET /v1/leases/{id}",
    "DELETE /v1/leases/{id}",
    "GET /v1/roles",
    "POST /v1/roles",
    "GET /v1/role",
    "DELETE /v1/role",
    "PUT /v1/role/keys",
    "PUT /v1/role/services",
    "GET /v1/users",
    "POST /v1/users",
    "GET /v1/user",
    "DELETE /v1/user",
    "PUT /v1/user/password",
    "PUT /v1/user/role",
    "DELETE /v1/user/role",
    "GET /ui/{*path}",
    "GET /v2/keys/{*key}?wait",
    "GET /v2/keys/{*key}",
    "PUT /v2/keys/{*key}",
    "POST /v2/keys/{*key}",
    "DELETE /v2/keys/{*key}",
    "GET /v2/members",
    "GET /v2/members/leader",
    "POST /v2/members",
    "PUT /v2/members/{id}",
    "DELETE /v2/members/{id}",
    "GET /v2/machines",
    "GET /v2/stats/{kind}",
    "GET /v1/health/service/{*service}?index",
    "GET /v1/health/service/{*service}",
    "GET /v1/health/{*query}",
    "GET /v1/catalog/{*query}",
    "GET /v1/status/leader",
    "GET /v1/agent/{*query}",
    "PUT /v1/agent/service/{*change}",
    "PUT /v1/agent/check/{*update}",
];

/// How a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Api {
    Grpc,
    /// As one of many in a message of the SDKs' `Calls` stream.
    Calls,
    Http,
    /// As JSON, through etcd's gateway.
    Gateway,
}

impl Api {
    pub(crate) const ALL: [Self; 4] = [Self::Grpc, Self::Calls, Self::Http, Self::Gateway];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Grpc => "grpc",
            Self::Calls => "calls",
            Self::Http => "http",
            Self::Gateway => "gateway",
        }
    }

    pub(super) fn methods(self) -> &'static [&'static str] {
        match self {
            Self::Grpc | Self::Gateway => RPCS,
            Self::Calls => &RPCS[..CALLS],
            Self::Http => ROUTES,
        }
    }
}

/// What a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Method {
    pub(crate) api: Api,
    /// Into the API's methods. Their count stands for all others.
    pub(super) index: u16,
}

impl Method {
    pub(crate) const CALL_PUT: Self = Self::call(0);
    pub(crate) const CALL_RANGE: Self = Self::call(1);
    pub(crate) const CALL_TXN: Self = Self::call(2);
    pub(crate) const CALL_DELETE_RANGE: Self = Self::call(3);
    pub(crate) const CALL_LEASE_GRANT: Self = Self::call(4);
    pub(crate) const CALL_LEASE_REVOKE: Self = Self::call(5);
    pub(crate) const CALL_OTHER: Self = Self::call(CALLS as u16);

    const fn call(index: u16) -> Self {
        Self {
            api: Api::Calls,
            index,
        }
    }

    pub(crate) fn of<B>(request: &Request<B>) -> Self {
        let path = request.uri().path().strip_prefix('/').unwrap_or_default();
        let is_grpc = || {
            let content_type = request.headers().get(CONTENT_TYPE);
            content_type.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
        };
        let (api, index) = match RPCS.iter().position(|rpc| *rpc == path) {
            Some(index) => (Api::Grpc, index),
            None if is_grpc() => (Api::Grpc, RPCS.len()),
            None => match quorate_gateway::route(request.uri().path()) {
                Some(route) => {
                    let found = RPCS.iter().position(|rpc| *rpc == &route.rpc[1..]);
                    (Api::Gateway, found.unwrap_or(RPCS.len()))
                }
                None => {
                    let found = ROUTES.iter().position(|route| matches(route, request));
                    (Api::Http, found.unwrap_or(ROUTES.len()))
                }
            },
        };
        let index = index as u16;
        Self { api, index }
    }

    /// The RPC's name; `None` for an HTTP route or an unknown RPC.
    pub(super) fn rpc(self) -> Option<&'static str> {
        let name = self.api.methods().get(usize::from(self.index));
        name.copied().filter(|_| self.api != Api::Http)
    }

    pub(crate) fn name(self) -> &'static str {
        let name = self.api.methods().get(usize::from(self.index));
        name.copied().unwrap_or("other")
    }
}

fn matches<B>(route: &str, request: &Request<B>) -> bool {
    let rest = route.strip_prefix(request.method().as_str());
    let Some(template) = rest.and_then(|rest| rest.strip_prefix(' ')) else {
        return false;
    };
    let (template, parameter) = template.split_once('?').unwrap_or((template, ""));
    let uri = request.uri();
    // This ignores one trailing slash, as the registry's routes do.
    let mut segments = uri.path().split_terminator('/');
    let mut query = uri.query().unwrap_or_default().split('&');
    template.split('/').all(|expected| {
        if expected.starts_with("{*") {
            segments.by_ref().for_each(drop);
            return true;
        }
        let segment = segments.next();
        segment.is_some_and(|segment| segment == expected || expected.starts_with('{'))
    }) && segments.next().is_none()
        && (parameter.is_empty() || query.any(|pair| pair.split('=').next() == Some(parameter)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    fn label(verb: &str, uri: &str) -> &'static str {
        let request = Request::builder().method(verb).uri(uri);
        Method::of(&request.body(()).unwrap()).name()
    }

    #[test]
    fn the_list_has_every_rpc_of_the_proto_files() {
        let protos = Path::new(env!("CARGO_MANIFEST_DIR")).join("../core/proto/proto");
        let files = ["etcd", "quorate"].map(|folder| protos.join(folder).read_dir().unwrap());
        let mut defined = BTreeSet::new();
        for file in files.into_iter().flatten() {
            let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
            let (mut package, mut service) = ("", "");
            for line in text.lines() {
                match line.trim().split([' ', '(', ';']).collect::<Vec<_>>()[..] {
                    ["package", name, ..] => package = name,
                    ["service", name, ..] => service = name,
                    ["rpc", name, ..] if service != "Peer" => {
                        let rpc = format!("{package}.{service}/{name}");
                        let kinds = ["unary", "server_stream", "bidi_stream"];
                        let kind = kinds[line.matches("(stream ").count()];
                        assert_eq!(super::super::rpc_type(&rpc), kind, "{rpc}");
                        defined.insert(rpc);
                    }
                    _ => {}
                }
            }
        }
        let is_foreign = |rpc: &str| rpc.starts_with("grpc.health") || rpc.starts_with("envoy.");
        let listed = RPCS.iter().filter(|rpc| !is_foreign(rpc));
        let listed: BTreeSet<_> = listed.map(|rpc| (*rpc).to_owned()).collect();
        let differing: Vec<_> = listed.symmetric_difference(&defined).collect();
        assert!(differing.is_empty(), "{differing:?}");
    }

    #[test]
    fn the_list_has_every_route_of_the_openapi_document() {
        let document = include_str!("../../../docs/reference/openapi.json");
        let document: serde_json::Value = serde_json::from_str(document).unwrap();
        for (template, operations) in document["paths"].as_object().unwrap() {
            for verb in operations.as_object().unwrap().keys() {
                let verb = verb.to_uppercase();
                let path = template.replace(['{', '}'], "");
                assert_eq!(label(&verb, &path), format!("{verb} {template}"));
            }
        }
    }

    #[test]
    fn a_request_is_labelled_by_its_route() {
        let (read, poll) = (ROUTES[5], ROUTES[4]);
        for (verb, uri, expected) in [
            ("GET", "/v1/services/web/", read),
            ("GET", "/v1/services/web?select=index=1", read),
            ("GET", "/v1/services/web?wait=1s&index=7", poll),
            ("GET", "/v1/services/", "GET /v1/services"),
            ("GET", "/v1/services/web/nothing", "other"),
            ("GET", "/v2/keys", "GET /v2/keys/{*key}"),
            ("GET", "/v2/keys/a/b?wait=true", "GET /v2/keys/{*key}?wait"),
            ("GE", "/metrics", "other"),
            ("OPTIONS", "*", "other"),
            ("POST", "/v3beta/kv/put", "etcdserverpb.KV/Put"),
            ("POST", "/etcdserverpb.KV/Put", "etcdserverpb.KV/Put"),
        ] {
            assert_eq!(label(verb, uri), expected, "{verb} {uri}");
        }
    }
}
