//! Which requests a read-only edge node forwards. It rejects all others, also those that it does not know.

use http::Method;

/// The member rejects the writes among them: transactions, `Calls` and alarms can do both.
const RPCS: &[(&str, &str)] = &[
    ("etcdserverpb.KV", "Range RangeStream Txn"),
    ("etcdserverpb.Watch", "Watch"),
    (
        "etcdserverpb.Lease",
        "LeaseKeepAlive LeaseTimeToLive LeaseLeases",
    ),
    ("etcdserverpb.Cluster", "MemberList"),
    (
        "etcdserverpb.Maintenance",
        "Status Alarm Hash HashKV Snapshot",
    ),
    (
        "etcdserverpb.Auth",
        "AuthStatus Authenticate UserGet UserList RoleGet RoleList",
    ),
    ("v3electionpb.Election", "Leader Observe"),
    ("quorate.v1.Calls", "Exchange"),
    (
        "quorate.v1.Registry",
        "Explain ListServices Discover WatchService",
    ),
    ("quorate.v1.Traffic", "Query"),
    (
        "quorate.v1.RegistryAdmin",
        "Slots Decisions ClusterVersion ClusterStatus",
    ),
    (
        "quorate.v1.Policies",
        "GetPolicy ListPolicies PolicyHistory PolicyStatus ExplainPolicy",
    ),
    ("quorate.v1.Rollouts", "GetRollout ListRollouts"),
    (
        "quorate.v1.Configs",
        "GetConfig ListConfigs ListConfigVersions DiffConfig SearchConfigs ConfigStatus ReadConfig ListenConfig",
    ),
    (
        "quorate.v1.Alerts",
        "ListAlerts ListAlertHistory ListSilences",
    ),
    ("quorate.v1.Holders", "GetHolder"),
    ("quorate.v1.Queues", "GetQueue ListQueues ListQueueItems"),
    ("quorate.v1.Quotas", "ListQuotas"),
    ("quorate.v1.Standby", "StandbyStatus"),
    ("quorate.v1.Edges", "List"),
    ("quorate.v1.Links", "ListLinks Export"),
    ("quorate.v1.Access", "WhoAmI ServiceRights ExternalUsers"),
    (
        "quorate.v1.Certificates",
        "TrustBundle ListJoinTokens ListCertificates",
    ),
];

pub(super) fn allows(method: &Method, path: &str) -> bool {
    // A gRPC service runs a call whatever its method and content type.
    let rpc = quorate_gateway::route(path).map_or(path, |route| route.rpc);
    let names = rpc.strip_prefix('/').and_then(|rest| rest.split_once('/'));
    if let Some((service, name)) = names.filter(|(service, _)| service.contains('.')) {
        let mut known = RPCS.iter().filter(|(one, _)| *one == service);
        return known.any(|(_, names)| names.split(' ').any(|one| one == name));
    }
    let segments = Vec::from_iter(path.trim_end_matches('/').split('/').skip(1));
    method.is_safe()
        || matches!(
            segments[..],
            ["v1", "login" | "logout", ..] | ["v1", "policies", _, "explain"] | ["v1", "txn"]
        )
}
