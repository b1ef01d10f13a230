//! Closed by default: every RPC, stream command and HTTP route has a rule here, and a real server follows it.
//!
//! The operations are read from the `.proto` files and the server's source, so a new one fails until it has a rule. Those
//! of the OpenAPI document must need a right, unless `RULES` says otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut};
use futures::stream;
use prost::Message;
use quorate_proto::etcdserverpb::{self as etcd, watch_request::RequestUnion};
use quorate_proto::v1::call_request::Body as Call;
use quorate_proto::v1::decision::What;
use quorate_proto::{v3electionpb as election, v3lockpb as lock};
use tonic::Code;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::*;

#[derive(Clone, Copy, Debug)]
pub(super) enum Rule {
    Anyone,
    /// Any authenticated user.
    User,
    /// A user with a right on the key or the service.
    Right,
    Root,
    /// The holder of a join token, which none of the callers is.
    JoinToken,
    /// An edge node, which none of the callers is.
    Edge,
    /// The operation is for members only, and is not served on the client port.
    Members,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    Unauthenticated,
    Denied,
    NotServed,
    /// The request passed the access checks, and may have failed for another reason.
    Admitted,
}

/// No credentials; a made-up token; a user without rights; one with every right but the role root.
pub(super) const CALLERS: [&str; 4] = ["", "forged", "nobody", "everybody"];

impl Rule {
    pub(super) fn expected(self, caller: &str) -> Option<Outcome> {
        Some(match (self, caller) {
            (Self::Members, _) => Outcome::NotServed,
            (Self::JoinToken | Self::Edge, _) => Outcome::Unauthenticated,
            // Some open operations reject a bad token, as in etcd.
            (Self::Anyone, "forged") => return None,
            (Self::Anyone, _) => Outcome::Admitted,
            (_, "" | "forged") => Outcome::Unauthenticated,
            (Self::Root, _) | (Self::Right, "nobody") => Outcome::Denied,
            (Self::User | Self::Right, _) => Outcome::Admitted,
        })
    }
}

/// A message of which some fields are set.
macro_rules! message {
    ($($kind:ident)::+ { $($field:ident: $value:expr),* }) => {{
        #[allow(clippy::needless_update)]
        let message = $($kind)::+ { $($field: $value.into(),)* ..Default::default() };
        message
    }};
}

/// The rule of each RPC, with a valid request. For a stream of commands, it is the rule of opening the stream.
#[rustfmt::skip]
fn rpcs() -> BTreeMap<String, (Rule, Vec<u8>)> {
    let mut all = BTreeMap::new();
    let mut add = |rule, service: &str, methods: &str, request: Vec<u8>| {
        for method in methods.split(' ') {
            all.insert(format!("{service}/{method}"), (rule, request.clone()));
        }
    };
    macro_rules! rule {
        ($rule:ident, $service:expr, $methods:literal) => { add(Rule::$rule, $service, $methods, Vec::new()) };
        ($rule:ident, $service:expr, $methods:literal, $($request:tt)+) => {
            add(Rule::$rule, $service, $methods, message!($($request)+).encode_to_vec())
        };
    }
    let put = etcd::request_op::Request::RequestPut(message!(etcd::PutRequest { key: "t" }));
    let watch = RequestUnion::CreateRequest(message!(etcd::WatchCreateRequest { key: "k" }));
    let leader = message!(election::LeaderKey { name: "x", key: "x/1", rev: 1, lease: 7 });
    rule!(Right, "etcdserverpb.KV", "Range RangeStream Put DeleteRange", etcd::RangeRequest { key: "t" });
    rule!(Right, "etcdserverpb.KV", "Txn", etcd::TxnRequest { success: [message!(etcd::RequestOp { request: put })] });
    rule!(Root, "etcdserverpb.KV", "Compact", etcd::CompactionRequest { revision: 1 });
    rule!(Right, "etcdserverpb.Watch", "Watch", etcd::WatchRequest { request_union: watch });
    rule!(User, "etcdserverpb.Lease", "LeaseGrant", etcd::LeaseGrantRequest { ttl: 60 });
    rule!(Right, "etcdserverpb.Lease", "LeaseRevoke", etcd::LeaseRevokeRequest { id: 8 });
    rule!(Right, "etcdserverpb.Lease", "LeaseKeepAlive", etcd::LeaseKeepAliveRequest { id: 7 });
    rule!(Right, "etcdserverpb.Lease", "LeaseTimeToLive", etcd::LeaseTimeToLiveRequest { id: 7, keys: true });
    rule!(Right, "etcdserverpb.Lease", "LeaseLeases");
    rule!(User, "etcdserverpb.Cluster", "MemberList");
    rule!(Root, "etcdserverpb.Cluster", "MemberAdd", etcd::MemberAddRequest { peer_ur_ls: ["http://127.0.0.1:1".to_owned()], is_learner: true });
    rule!(Root, "etcdserverpb.Cluster", "MemberUpdate", etcd::MemberUpdateRequest { id: 1u64, peer_ur_ls: ["http://127.0.0.1:1".to_owned()] });
    rule!(Root, "etcdserverpb.Cluster", "MemberRemove MemberPromote", etcd::MemberRemoveRequest { id: 1u64 });
    rule!(User, "etcdserverpb.Maintenance", "Status");
    rule!(Root, "etcdserverpb.Maintenance", "Alarm", etcd::AlarmRequest { action: 1, alarm: 1 });
    rule!(Root, "etcdserverpb.Maintenance", "Defragment Hash HashKV Snapshot MoveLeader Downgrade");
    rule!(Anyone, "etcdserverpb.Auth", "Authenticate AuthStatus");
    rule!(Root, "etcdserverpb.Auth", "AuthEnable AuthDisable UserList RoleList");
    rule!(Root, "etcdserverpb.Auth", "UserAdd UserChangePassword", etcd::AuthUserAddRequest { name: "root", password: "new" });
    rule!(Root, "etcdserverpb.Auth", "UserGet UserDelete RoleAdd RoleGet RoleDelete", etcd::AuthUserGetRequest { name: "root" });
    rule!(Root, "etcdserverpb.Auth", "UserGrantRole UserRevokeRole", etcd::AuthUserGrantRoleRequest { user: "nobody", role: "root" });
    rule!(Root, "etcdserverpb.Auth", "RoleGrantPermission", etcd::AuthRoleGrantPermissionRequest { name: "nobody", perm: message!(quorate_proto::authpb::Permission { key: "k" }) });
    rule!(Root, "etcdserverpb.Auth", "RoleRevokePermission", etcd::AuthRoleRevokePermissionRequest { role: "nobody", key: "k" });
    rule!(Right, "v3lockpb.Lock", "Lock", lock::LockRequest { name: "l", lease: 7 });
    rule!(Right, "v3lockpb.Lock", "Unlock", lock::UnlockRequest { key: "x/1" });
    rule!(Right, "v3electionpb.Election", "Campaign", election::CampaignRequest { name: "c", lease: 7 });
    rule!(Right, "v3electionpb.Election", "Leader Observe", election::LeaderRequest { name: "e" });
    rule!(Right, "v3electionpb.Election", "Proclaim Resign", election::ResignRequest { leader: leader });
    rule!(User, "quorate.v1.Calls", "Exchange");
    let open = message!(v1::SessionCommand { body: Command::Open(message!(v1::SessionOpen { client_id: "c" })) });
    rule!(User, "quorate.v1.Registry", "Session", v1::SessionRequest { commands: [open] });
    rule!(Right, "quorate.v1.Registry", "Register", v1::RegisterRequest { service: service("web"), instance: instance("127.0.0.1:1") });
    rule!(Right, "quorate.v1.Registry", "Deregister Heartbeat FindAbsent", v1::DeregisterRequest { service: service("web"), id: "i" });
    rule!(Right, "quorate.v1.Registry", "Discover WatchService", v1::DiscoverRequest { service: service("web") });
    rule!(Right, "quorate.v1.Registry", "ListServices");
    rule!(Right, "quorate.v1.Registry", "Explain", v1::ExplainRequest { id: "i" });
    rule!(Right, "quorate.v1.Traffic", "Query");
    rule!(User, "quorate.v1.RegistryAdmin", "Slots ClusterVersion ClusterStatus");
    rule!(Right, "quorate.v1.RegistryAdmin", "Decisions");
    rule!(Root, "quorate.v1.RegistryAdmin", "HoldClusterVersion");
    rule!(Right, "quorate.v1.RegistryAdmin", "ChangeSlots", v1::ChangeSlotsRequest { change: v1::change_slots_request::Change::Replicas(3) });
    rule!(Right, "quorate.v1.RegistryAdmin", "Decide", v1::Decision { what: What::ClearOverrides(Default::default()) });
    rule!(Right, "quorate.v1.Policies", "ApplyPolicy", v1::ApplyPolicyRequest { text: "service: web" });
    rule!(Right, "quorate.v1.Policies", "DeletePolicy RollbackPolicy GetPolicy PolicyHistory PolicyStatus ExplainPolicy", v1::PolicyHistoryRequest { service: service("web") });
    rule!(Right, "quorate.v1.Policies", "ListPolicies");
    // These requests have the field numbers of the gateways' own.
    rule!(Right, "quorate.gateway.v1.Gateways", "ApplyGateway", v1::ApplyPolicyRequest { text: "{gateway: web, hosts: {names: a, routes: {service: web}}}" });
    rule!(Right, "quorate.gateway.v1.Gateways", "DeleteGateway GetGateway ListGateways", v1::ServiceKey { namespace: "default", name: "web" });
    let permission = message!(v1::ServicePermission { scope: message!(v1::ServiceScope { name: "web" }), discover: true });
    rule!(User, "quorate.v1.Access", "WhoAmI");
    rule!(Root, "quorate.v1.Access", "GrantService", v1::GrantServiceRequest { role: "nobody", permission: permission.clone() });
    rule!(Root, "quorate.v1.Access", "RevokeService", v1::RevokeServiceRequest { role: "everybody", scope: permission.scope });
    rule!(Root, "quorate.v1.Access", "ServiceRights", v1::ServiceRightsRequest { role: "root" });
    rule!(Root, "quorate.v1.Access", "CreateServiceIdentity", v1::CreateServiceIdentityRequest { service: service("web") });
    rule!(Root, "quorate.v1.Access", "ExternalUsers");
    rule!(Right, "quorate.v1.Rollouts", "ChangeRollout GetRollout", v1::GetRolloutRequest { service: service("web") });
    rule!(Right, "quorate.v1.Rollouts", "ListRollouts");
    rule!(Right, "quorate.v1.Configs", "PublishConfig", v1::PublishConfigRequest { documents: [message!(v1::ConfigPublication { document: service("web") })] });
    rule!(Right, "quorate.v1.Configs", "ChangeConfig GetConfig ListConfigVersions DiffConfig ConfigStatus ReadConfig ListenConfig", v1::GetConfigRequest { document: service("web") });
    rule!(User, "quorate.v1.Configs", "ListConfigs");
    rule!(User, "quorate.v1.Configs", "SearchConfigs", v1::SearchConfigsRequest { text: "limit" });
    rule!(Right, "quorate.v1.Alerts", "ListAlerts TestAlert ListAlertHistory ListSilences");
    rule!(Right, "quorate.v1.Alerts", "SetSilence ClearSilence", v1::ClearSilenceRequest { target: Some(v1::AlertTarget::default()) });
    rule!(User, "quorate.v1.Holders", "AnnounceHolders");
    rule!(Right, "quorate.v1.Holders", "GetHolder", v1::GetHolderRequest { key: "t" });
    let sweep = v1::queue_change::Action::Control(v1::QueueControl::default());
    rule!(Right, "quorate.v1.Queues", "ChangeQueue", v1::QueueChange { queue: "jobs", action: Some(sweep) });
    rule!(Right, "quorate.v1.Queues", "AwaitQueueTurn GetQueue ListQueueItems", v1::ListQueueItemsRequest { queue: "jobs", limit: 1_u32 });
    rule!(Right, "quorate.v1.Queues", "ListQueues");
    rule!(User, "quorate.v1.Quotas", "ListQuotas");
    rule!(Root, "quorate.v1.Quotas", "SetQuota DeleteQuota");
    rule!(User, "quorate.v1.Standby", "StandbyStatus");
    // Root's request is rejected for its reason, so that the cluster stays writable.
    rule!(Root, "quorate.v1.Standby", "StandbyDemote", v1::DemoteRequest { signature: message!(v1::Signature { why: "\n" }) });
    rule!(Root, "quorate.v1.Standby", "StandbyPromote MirrorAttach MirrorWrite MirrorCatalog");
    rule!(Root, "quorate.v1.Standby", "MirrorAnnounce MirrorHandover StandbyForget");
    rule!(Anyone, "quorate.v1.Edges", "DescribeCluster");
    rule!(User, "quorate.v1.Registry", "Locate");
    rule!(Root, "quorate.v1.Standby", "MirrorRange", etcd::RangeRequest { key: "t" });
    rule!(Edge, "quorate.v1.Edges", "Attach");
    rule!(User, "quorate.v1.Edges", "List");
    rule!(User, "quorate.v1.Links", "ListLinks");
    rule!(Root, "quorate.v1.Links", "ChangeLinks");
    rule!(JoinToken, "quorate.v1.Links", "Export");
    rule!(Anyone, "quorate.v1.Certificates", "TrustBundle");
    rule!(JoinToken, "quorate.v1.Certificates", "Enroll");
    rule!(Root, "quorate.v1.Certificates", "CreateJoinToken ListJoinTokens RevokeJoinToken ExtendJoinToken RotateCa");
    rule!(Root, "quorate.v1.Certificates", "IssueCertificate ListCertificates RevokeCertificates");
    // The rights on each service are tested in tests/frontends.
    rule!(User, "envoy.service.discovery.v3.AggregatedDiscoveryService", "StreamAggregatedResources DeltaAggregatedResources");
    rule!(User, "envoy.service.load_stats.v3.LoadReportingService", "StreamLoadStats");
    rule!(Anyone, "grpc.health.v1.Health", "Check Watch");
    rule!(Members, "quorate.v1.Peer", "Identify CompareHistory Exchange InstallSnapshot GroupSize RemoveLost");
    all
}

#[rustfmt::skip]
fn session_commands() -> Vec<(&'static str, Rule, Command)> {
    vec![
        ("open", Rule::User, Command::Open(Default::default())),
        ("register", Rule::Right, register("web", "127.0.0.1:1")),
        ("update", Rule::Right, Command::Update(message!(v1::SessionUpdate { service: service("web"), id: "i" }))),
        ("subscribe", Rule::Right, subscribe("web")),
        ("watch_policy", Rule::Right, Command::WatchPolicy(message!(v1::SessionWatchPolicy { service: service("web") }))),
        // These concern only what the session itself holds.
        ("deregister", Rule::User, Command::Deregister(message!(v1::SessionDeregister { service: service("web"), id: "i" }))),
        ("unsubscribe", Rule::User, Command::Unsubscribe(message!(v1::SessionUnsubscribe { service: service("web") }))),
        ("identify", Rule::User, Command::Identify(Default::default())),
        ("confirm_policy", Rule::User, Command::ConfirmPolicy(message!(v1::SessionConfirmPolicy { service: service("web") }))),
        // These are cut down to the services that the user has a right to.
        ("traffic", Rule::User, Command::Traffic(Default::default())),
        ("demand", Rule::User, Command::Demand(Default::default())),
        ("heartbeat", Rule::User, Command::Heartbeat(Default::default())),
        ("close", Rule::User, Command::Close(Default::default())),
    ]
}

/// The commands inside a request: the message, the command, the RPC, the rule and the request.
#[rustfmt::skip]
fn inner_commands() -> Vec<(&'static str, &'static str, &'static str, Rule, Vec<u8>)> {
    let call = |name, rule, body: Call| {
        let request = message!(v1::CallRequests { requests: [message!(v1::CallRequest { number: 1u64, body: body })] });
        ("CallRequest", name, "quorate.v1.Calls/Exchange", rule, request.encode_to_vec())
    };
    let decide = |name, what: What| {
        ("Decision", name, "quorate.v1.RegistryAdmin/Decide", Rule::Right, message!(v1::Decision { what: what }).encode_to_vec())
    };
    let compare = message!(etcd::Compare { key: "t", target_union: etcd::compare::TargetUnion::Version(0) });
    let target = message!(v1::OverrideTarget { id: "i" });
    let sweep = v1::queue_change::Action::Control(v1::QueueControl::default());
    vec![
        call("range", Rule::Right, Call::Range(message!(etcd::RangeRequest { key: "t" }))),
        call("put", Rule::Right, Call::Put(message!(etcd::PutRequest { key: "t" }))),
        call("delete_range", Rule::Right, Call::DeleteRange(message!(etcd::DeleteRangeRequest { key: "t" }))),
        call("txn", Rule::Right, Call::Txn(message!(etcd::TxnRequest { compare: [compare] }))),
        call("lease_grant", Rule::User, Call::LeaseGrant(message!(etcd::LeaseGrantRequest { ttl: 60 }))),
        call("lease_revoke", Rule::Right, Call::LeaseRevoke(message!(etcd::LeaseRevokeRequest { id: 9 }))),
        call("queue", Rule::Right, Call::Queue(message!(v1::QueueChange { queue: "jobs", action: Some(sweep) }))),
        decide("set_override", What::SetOverride(message!(v1::Override { target: target.clone(), effect: v1::r#override::Effect::Weight(1) }))),
        decide("clear_overrides", What::ClearOverrides(target)),
        decide("put_instance", What::PutInstance(message!(v1::PersistentInstance { service: service("db"), instance: instance("127.0.0.1:1") }))),
        decide("delete_instance", What::DeleteInstance(message!(v1::DeregisterRequest { service: service("db"), id: "127.0.0.1:1" }))),
    ]
}

/// The operations of the OpenAPI document whose rule is not `Rule::Right`.
const RULES: &[(&str, Rule)] = &[
    ("listEdgeNodes", Rule::User),
    ("getPolicySchema", Rule::Anyone),
    ("getReference", Rule::Anyone),
    ("logIn", Rule::Anyone),
    ("logOut", Rule::Anyone),
    ("getSso", Rule::Anyone),
    ("beginSso", Rule::Anyone),
    ("finishSso", Rule::Anyone),
    ("getMe", Rule::User),
    ("getCluster", Rule::User),
    ("listProblems", Rule::User),
    ("getSlots", Rule::User),
    ("getLease", Rule::User),
    ("listConfigs", Rule::User),
    ("searchConfigs", Rule::User),
    ("listLinks", Rule::User),
    ("listQuotas", Rule::User),
    ("setQuota", Rule::Root),
    ("deleteQuota", Rule::Root),
    ("listAuditRecords", Rule::Root),
    ("listUsers", Rule::Root),
    ("addUser", Rule::Root),
    ("getUser", Rule::Root),
    ("deleteUser", Rule::Root),
    ("setPassword", Rule::Root),
    ("grantRole", Rule::Root),
    ("revokeRole", Rule::Root),
    ("listRoles", Rule::Root),
    ("addRole", Rule::Root),
    ("getRole", Rule::Root),
    ("deleteRole", Rule::Root),
    ("setKeyRights", Rule::Root),
    ("setServiceRights", Rule::Root),
];

/// The routes outside `/v1` and `/v2`. Any other method of these paths must get 405.
const ROUTES: &[(&str, &str, Rule)] = &[
    ("/", "GET PUT POST DELETE PATCH", Rule::Anyone),
    ("/ui", "GET", Rule::Anyone),
    ("/ui/", "GET", Rule::Anyone),
    ("/ui/{*path}", "GET", Rule::Anyone),
    // The series that name services are tested in `http`.
    ("/metrics", "GET", Rule::Anyone),
    ("/health", "GET", Rule::Anyone),
    ("/livez", "GET", Rule::Anyone),
    ("/readyz", "GET", Rule::Anyone),
    ("/readyz/registry", "GET", Rule::Anyone),
    ("/livez/{check}", "GET", Rule::Anyone),
    ("/readyz/{check}", "GET", Rule::Anyone),
    ("/version", "GET", Rule::Anyone),
    ("/debug/vars", "GET", Rule::Anyone),
];

/// The v2 API's routes, where a path can have several rules. Any other method must get 405.
const V2_ROUTES: [(&str, &str, Rule); 13] = [
    ("/v2/keys", "GET PUT POST DELETE", Rule::Right),
    ("/v2/keys/", "GET PUT POST DELETE", Rule::Right),
    ("/v2/keys/{*key}", "GET PUT POST DELETE", Rule::Right),
    ("/v2/members", "GET", Rule::User),
    ("/v2/members", "POST", Rule::Root),
    ("/v2/members/", "GET", Rule::User),
    ("/v2/members/", "POST", Rule::Root),
    ("/v2/members/leader", "GET", Rule::User),
    ("/v2/members/{id}", "PUT DELETE", Rule::Root),
    ("/v2/machines", "GET", Rule::User),
    ("/v2/stats/self", "GET", Rule::User),
    ("/v2/stats/leader", "GET", Rule::User),
    ("/v2/stats/store", "GET", Rule::User),
];

/// The contents of the files below a directory of the repository, without tests.
fn sources(directory: &str) -> Vec<String> {
    let mut pending: Vec<PathBuf> = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(directory)];
    let mut texts = Vec::new();
    while let Some(path) = pending.pop() {
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        match path.read_dir() {
            Ok(entries) => pending.extend(entries.map(|entry| entry.unwrap().path())),
            Err(_)
                if path
                    .extension()
                    .is_some_and(|it| it == "rs" || it == "proto") =>
            {
                texts.push(std::fs::read_to_string(path).unwrap())
            }
            Err(_) => {}
        }
    }
    texts
}

/// Every RPC, and whether its requests are a stream.
fn defined_rpcs() -> BTreeMap<String, bool> {
    // These come from a crate.
    let health = ["Check", "Watch"].map(|name| (format!("grpc.health.v1.Health/{name}"), false));
    let mut rpcs = BTreeMap::from(health);
    // These are routed by their paths.
    let xds = [
        "envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
        "envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources",
        "envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats",
    ];
    rpcs.extend(xds.map(|name| (name.to_owned(), true)));
    let folders = ["../core/proto/proto", "../core/xds/proto/quorate"];
    for text in folders.into_iter().flat_map(sources) {
        let (mut package, mut service) = ("", "");
        for line in text.lines() {
            let words = line.split([' ', '(', ';']).filter(|word| !word.is_empty());
            match words.collect::<Vec<_>>()[..] {
                ["package", name] => package = name,
                ["service", name, ..] => service = name,
                ["rpc", name, first, ..] => {
                    rpcs.insert(format!("{package}.{service}/{name}"), first == "stream");
                }
                _ => {}
            }
        }
    }
    rpcs
}

/// The fields of a message's `oneof`.
fn defined_commands(message: &str) -> BTreeSet<String> {
    let all = sources("../core/proto/proto").concat();
    let (_, rest) = all.split_once(&format!("\nmessage {message} {{")).unwrap();
    let (_, rest) = rest.split_once("oneof ").unwrap();
    let lines = rest.lines().skip(1).map(str::trim);
    let fields = lines.take_while(|line| *line != "}");
    let fields = fields.filter(|line| !line.starts_with("//"));
    let names = fields.filter_map(|line| line.split(' ').nth(1));
    names.map(str::to_owned).collect()
}

/// The string literals that look like a path, in every file that builds routes without `routes!`.
fn defined_paths() -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    for text in sources("../server") {
        if text.contains("axum::routing") || text.contains(".route(\"") {
            let literals = text.split("\"/").skip(1);
            let literals = literals.filter_map(|rest| rest.split_once('"'));
            let literals = literals.filter(|(path, _)| !path.contains([' ', '\n', ')']));
            paths.extend(literals.map(|(path, _)| format!("/{path}")));
        }
    }
    paths
}

#[test]
fn every_rpc_command_and_route_has_a_rule() {
    fn same<T: ToString>(defined: BTreeSet<String>, ruled: impl IntoIterator<Item = T>) {
        let ruled = ruled.into_iter().map(|one| one.to_string()).collect();
        let differing: Vec<_> = defined.symmetric_difference(&ruled).collect();
        assert!(
            differing.is_empty(),
            "without a rule, or gone: {differing:?}"
        );
    }
    same(defined_rpcs().into_keys().collect(), rpcs().keys());
    // The peer port has no users: it is open to whoever passes its TLS handshake.
    let routes = ROUTES.iter().chain(&V2_ROUTES).chain(&consul::ROUTES);
    let paths = routes.map(|(path, ..)| *path);
    let paths = paths.chain(consul_keys::PATHS);
    // No server has the last one: `quorate login` receives its redirect there.
    same(defined_paths(), paths.chain(["/members", "/callback"]));
    let session = session_commands().into_iter();
    same(defined_commands("SessionCommand"), session.map(|one| one.0));
    for message in ["CallRequest", "Decision"] {
        let commands = inner_commands().into_iter().filter(|one| one.0 == message);
        same(defined_commands(message), commands.map(|one| one.1));
    }
    // Creating a watch is tried as the RPC. The others concern only the stream's own watches.
    let watch = ["create_request", "cancel_request", "progress_request"];
    same(defined_commands("WatchRequest"), watch);
}

/// Adds the users of [`CALLERS`].
pub(super) async fn everybody_and_nobody(server: &Server) -> Result<()> {
    add_user(server, "nobody", &[]).await?;
    let all = "discover,register,operate,write-config,secrets * --all-namespaces";
    add_user(server, "everybody", &[all]).await?;
    Ok(())
}

#[tokio::test]
async fn every_rpc_command_and_route_follows_its_rule() -> Result<()> {
    let server = start(&["--enable-v2"]).await?;
    everybody_and_nobody(&server).await?;
    let grant = "role grant-permission everybody readwrite  --prefix";
    json(&server, "root", grant).await?;
    let root = channel(&server, "root")?;
    for (id, key) in [(7, "e/7"), (8, "k8"), (9, "k9")] {
        let lease = message!(etcd::LeaseGrantRequest { id: id, ttl: 600 });
        let mut leases = etcd::lease_client::LeaseClient::new(root.clone());
        leases.lease_grant(lease).await?;
        let put = message!(etcd::PutRequest {
            key: key,
            lease: id
        });
        etcd::kv_client::KvClient::new(root.clone())
            .put(put)
            .await?;
    }

    let mut reference = Exchange::send(&server, "GET /v1/openapi.json", &[], b"").await?;
    let requests = http_requests(&reference.json().await?);
    let (mut wrong, streams) = (Vec::new(), defined_rpcs());
    for caller in CALLERS {
        let mut expect = |name: &str, rule: Rule, found: Outcome| {
            if rule.expected(caller).is_some_and(|wanted| wanted != found) {
                wrong.push(format!(
                    "{name} is for {rule:?}, but {caller:?} was {found:?}"
                ));
            }
        };
        let (channel, header) = match caller {
            "" => (channel(&server, "")?, "x-no: token".to_owned()),
            "forged" => {
                let plain = credentials("").channel(server.address()).await?;
                let header = "authorization: Bearer abcdefghijklmnop.7".to_owned();
                (Authorized::with_token(plain, "abcdefghijklmnop.7")?, header)
            }
            user => (channel(&server, user)?, bearer(&server, user).await?),
        };
        for (rpc, (rule, request)) in rpcs() {
            let found = call(&channel, &rpc, streams[&rpc], request).await;
            expect(&rpc, rule, found.with_context(|| rpc.clone())?);
        }
        let rules = rpcs();
        for route in quorate_gateway::ROUTES {
            let (rule, request) = &rules[&route.rpc[1..]];
            let found = call_gateway(&server, route, &header, request).await;
            expect(route.path, *rule, found.context(route.path)?);
        }
        for (_, name, rpc, rule, request) in inner_commands() {
            expect(
                name,
                rule,
                call(&channel, rpc, streams[rpc], request).await?,
            );
        }
        for (template, ..) in V2_ROUTES {
            let path = template.replace("{*key}", "k").replace("{id}", "1");
            for method in ["GET", "PUT", "POST", "DELETE", "PATCH"] {
                let line = format!("{method} {path}");
                let headers = [header.as_str(), "content-type: application/json"];
                let status = Exchange::send(&server, &line, &headers, b"{}")
                    .await?
                    .status();
                let mut routes = V2_ROUTES.into_iter();
                let route = routes.find(|route| route.0 == template && route.1.contains(method));
                ensure!(route.is_some() == (status != 405), "{line}: {status}");
                // As in etcd, a missing right has the status of a missing login.
                let found = match (status, caller) {
                    (401, "" | "forged") => Outcome::Unauthenticated,
                    (401, _) => Outcome::Denied,
                    _ => Outcome::Admitted,
                };
                if let Some((.., rule)) = route {
                    expect(&line, rule, found);
                }
            }
        }
        for (name, rule, command) in session_commands() {
            let found = match Session::open(channel.clone(), None).await {
                Ok(mut session) => match session.command(command).await?.code {
                    7 => Outcome::Denied,
                    _ => Outcome::Admitted,
                },
                Err(error) => outcome(&error.downcast()?),
            };
            expect(name, rule, found);
        }
        for (line, body, rule) in &requests {
            let response = Exchange::send(&server, line, &[&header], body.as_bytes()).await?;
            let status = response.status();
            ensure!(rule.is_some() == (status != 405), "{line}: {status}");
            let found = match status {
                401 => Outcome::Unauthenticated,
                403 => Outcome::Denied,
                _ => Outcome::Admitted,
            };
            if let Some(rule) = rule {
                expect(line, *rule, found);
            }
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

/// Each method of each path outside `/v2`: the request line, the body, and the rule unless the method is not allowed.
fn http_requests(document: &Value) -> Vec<(String, String, Option<Rule>)> {
    let mut requests = Vec::new();
    for method in ["GET", "PUT", "POST", "DELETE", "PATCH"] {
        for &(template, methods, rule) in ROUTES {
            let path = template.replace("{check}", "serializable_read");
            let path = path.replace("{*path}", "services");
            let rule = methods.contains(method).then_some(rule);
            requests.push((format!("{method} {path}"), String::new(), rule));
        }
        for (template, item) in document["paths"].as_object().unwrap() {
            let operation = &item[method.to_lowercase()];
            let rule = operation["operationId"].as_str().map(|id| {
                let listed = RULES.iter().find(|(name, _)| *name == id);
                listed.map_or(Rule::Right, |(_, rule)| *rule)
            });
            let line = format!("{method} {}", example_uri(template, operation));
            requests.push((line, example_body(document, operation), rule));
        }
    }
    // It ends the caller's token.
    requests.sort_by_key(|(line, ..)| line.starts_with("POST /v1/logout"));
    requests
}

/// The path, with the parameters that have an example. A request must be valid to reach the check of its rights.
fn example_uri(template: &str, operation: &Value) -> String {
    let mut path = template.replace("{service}", "web");
    path = path.replace("{document}", "web.yaml");
    path = path.replace("{instance}", "127.0.0.1:1");
    path = path.replace("/leases/{id}", "/leases/9");
    let mut query = Vec::new();
    let parameters = operation["parameters"].as_array().into_iter().flatten();
    for parameter in parameters {
        let name = parameter["name"].as_str().unwrap();
        let Some(value) = parameter["example"].as_str() else {
            continue;
        };
        match parameter["in"].as_str() {
            Some("path") => path = path.replace(&format!("{{{name}}}"), value),
            _ => query.push(format!("{name}={value}")),
        }
    }
    format!("{path}?{}", query.join("&"))
}

fn example_body(document: &Value, operation: &Value) -> String {
    let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
    let pointer = schema["$ref"].as_str();
    let example = pointer.and_then(|at| document.pointer(&format!("{}/examples/0", &at[1..])));
    example.map(Value::to_string).unwrap_or_default()
}

/// Sends one request, and judges by the first response to it.
async fn call(
    channel: &Authorized,
    rpc: &str,
    is_stream: bool,
    request: Vec<u8>,
) -> Result<Outcome> {
    let has_call = !request.is_empty();
    let stays_open = stream::pending().take(is_stream.into());
    let requests = tonic::Request::new(stream::iter([request]).chain(stays_open));
    let (mut grpc, path) = (
        tonic::client::Grpc::new(channel.clone()),
        format!("/{rpc}").parse()?,
    );
    ensure!(grpc.ready().await.is_ok());
    let mut responses = match timeout(PATIENCE, grpc.streaming(requests, path, Raw)).await? {
        Ok(responses) => responses.into_inner(),
        Err(status) => return Ok(outcome(&status)),
    };
    loop {
        let response = match timeout(PATIENCE, responses.message()).await? {
            Ok(response) => response.context("no response")?,
            Err(status) => return Ok(outcome(&status)),
        };
        let status = match rpc {
            "etcdserverpb.Watch/Watch" => {
                Status::unknown(etcd::WatchResponse::decode(&*response)?.cancel_reason)
            }
            "quorate.v1.Calls/Exchange" if has_call => {
                match v1::CallAnswers::decode(&*response)?
                    .answers
                    .pop()
                    .map(|one| one.body)
                {
                    None => continue,
                    Some(Some(v1::call_answer::Body::Failure(failure))) => {
                        Status::new(failure.code.into(), failure.message)
                    }
                    Some(_) => Status::ok(""),
                }
            }
            _ => Status::ok(""),
        };
        return Ok(outcome(&status));
    }
}

/// The same through the JSON gateway, where a route has the rule of its RPC.
async fn call_gateway(
    server: &Server,
    route: &quorate_gateway::Route,
    header: &str,
    request: &[u8],
) -> Result<Outcome> {
    let mut json = Vec::new();
    quorate_gateway::Writer::new(route.request, request.to_vec().into())
        .write(&mut json, usize::MAX)?;
    let line = format!("POST /v3/{}", route.path);
    let mut response = Exchange::send(server, &line, &[header], &json).await?;
    if route.streams_responses {
        response.until("}}\n").await?;
    } else {
        response.body().await?;
    }
    let code = match response.status() {
        404 if response.text().contains("\"Not Found\"") => Code::Unimplemented,
        501 => Code::Unimplemented,
        _ => Code::Unknown,
    };
    Ok(outcome(&Status::new(code, response.text())))
}

/// etcd's own errors are told apart by their text.
fn outcome(status: &Status) -> Outcome {
    let says = |text| status.message().contains(text);
    match status.code() {
        Code::Unauthenticated => Outcome::Unauthenticated,
        _ if says("user name is empty") || says("invalid auth token") => Outcome::Unauthenticated,
        Code::PermissionDenied => Outcome::Denied,
        _ if says("permission denied") => Outcome::Denied,
        Code::Unimplemented => Outcome::NotServed,
        _ => Outcome::Admitted,
    }
}

/// Passes encoded messages through.
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining()).to_vec()))
    }
}
