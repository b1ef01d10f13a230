//! Generates the tables of `src/schema.rs` from etcd's `.proto` files.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write;
use std::path::PathBuf;

use protox::prost_reflect::{Kind, MessageDescriptor};

const PROTOS: &str = "../../../../core/proto/proto";

/// The paths of each RPC below `/v3`. The build fails for an RPC that is missing here.
const PATHS: &[(&str, &[&str])] = &[
    ("KV/Range", &["kv/range"]),
    ("KV/RangeStream", &[]),
    ("KV/Put", &["kv/put"]),
    ("KV/DeleteRange", &["kv/deleterange"]),
    ("KV/Txn", &["kv/txn"]),
    ("KV/Compact", &["kv/compaction"]),
    ("Watch/Watch", &["watch"]),
    ("Lease/LeaseGrant", &["lease/grant"]),
    ("Lease/LeaseRevoke", &["lease/revoke", "kv/lease/revoke"]),
    ("Lease/LeaseKeepAlive", &["lease/keepalive"]),
    (
        "Lease/LeaseTimeToLive",
        &["lease/timetolive", "kv/lease/timetolive"],
    ),
    ("Lease/LeaseLeases", &["lease/leases", "kv/lease/leases"]),
    ("Cluster/MemberAdd", &["cluster/member/add"]),
    ("Cluster/MemberRemove", &["cluster/member/remove"]),
    ("Cluster/MemberUpdate", &["cluster/member/update"]),
    ("Cluster/MemberList", &["cluster/member/list"]),
    ("Cluster/MemberPromote", &["cluster/member/promote"]),
    ("Maintenance/Alarm", &["maintenance/alarm"]),
    ("Maintenance/Status", &["maintenance/status"]),
    ("Maintenance/Defragment", &["maintenance/defragment"]),
    ("Maintenance/Hash", &["maintenance/hash"]),
    ("Maintenance/HashKV", &["maintenance/hashkv"]),
    ("Maintenance/Snapshot", &["maintenance/snapshot"]),
    (
        "Maintenance/MoveLeader",
        &["maintenance/transfer-leadership"],
    ),
    ("Maintenance/Downgrade", &["maintenance/downgrade"]),
    ("Auth/AuthEnable", &["auth/enable"]),
    ("Auth/AuthDisable", &["auth/disable"]),
    ("Auth/AuthStatus", &["auth/status"]),
    ("Auth/Authenticate", &["auth/authenticate"]),
    ("Auth/UserAdd", &["auth/user/add"]),
    ("Auth/UserGet", &["auth/user/get"]),
    ("Auth/UserList", &["auth/user/list"]),
    ("Auth/UserDelete", &["auth/user/delete"]),
    ("Auth/UserChangePassword", &["auth/user/changepw"]),
    ("Auth/UserGrantRole", &["auth/user/grant"]),
    ("Auth/UserRevokeRole", &["auth/user/revoke"]),
    ("Auth/RoleAdd", &["auth/role/add"]),
    ("Auth/RoleGet", &["auth/role/get"]),
    ("Auth/RoleList", &["auth/role/list"]),
    ("Auth/RoleDelete", &["auth/role/delete"]),
    ("Auth/RoleGrantPermission", &["auth/role/grant"]),
    ("Auth/RoleRevokePermission", &["auth/role/revoke"]),
    ("Lock/Lock", &["lock/lock"]),
    ("Lock/Unlock", &["lock/unlock"]),
    ("Election/Campaign", &["election/campaign"]),
    ("Election/Proclaim", &["election/proclaim"]),
    ("Election/Leader", &["election/leader"]),
    ("Election/Observe", &["election/observe"]),
    ("Election/Resign", &["election/resign"]),
];

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    println!("cargo:rerun-if-changed={PROTOS}/etcd");
    let mut compiler = protox::Compiler::new([PROTOS])?;
    compiler.open_files(["etcd/rpc.proto", "etcd/lock.proto", "etcd/election.proto"])?;
    let (mut tables, mut routes) = (Tables::default(), String::new());
    for service in compiler.descriptor_pool().services() {
        for method in service.methods() {
            let name = format!("{}/{}", service.name(), method.name());
            let found = PATHS.iter().find(|(rpc, _)| *rpc == name);
            let (_, paths) = found.ok_or(format!("add {name} to PATHS"))?;
            for path in *paths {
                writeln!(
                    routes,
                    "Route {{ path: {path:?}, rpc: \"/{}.{name}\", request: &{}, response: &{}, \
                     streams_requests: {}, streams_responses: {} }},",
                    service.package_name(),
                    tables.add(&method.input())?,
                    tables.add(&method.output())?,
                    method.is_client_streaming(),
                    method.is_server_streaming(),
                )?;
            }
        }
    }
    let code = format!(
        "{}/// Every route.\npub static ROUTES: &[Route] = &[\n{routes}];\n",
        tables.code
    );
    let directory = PathBuf::from(std::env::var("OUT_DIR")?);
    Ok(std::fs::write(directory.join("schema.rs"), code)?)
}

/// One `static` for each message that a route can reach.
#[derive(Default)]
struct Tables {
    names: BTreeSet<String>,
    code: String,
}

impl Tables {
    /// Returns the name of the message's `static`.
    fn add(&mut self, message: &MessageDescriptor) -> Result<String> {
        let name = message.full_name().replace('.', "_").to_uppercase();
        if !self.names.insert(name.clone()) {
            return Ok(name);
        }
        if message.fields().len() > 64 {
            return Err(format!("{name} has more fields than the parser's bit sets").into());
        }
        let mut fields = String::new();
        // Not a field of etcd's.
        for field in message
            .fields()
            .filter(|field| field.full_name() != "mvccpb.KeyValue.consul")
        {
            let kind = match field.kind() {
                Kind::Message(inner) if !field.is_map() => {
                    format!("Message(&{})", self.add(&inner)?)
                }
                Kind::Enum(values) => {
                    let values = values.values();
                    let values = values.map(|value| (value.name().to_owned(), value.number()));
                    format!("Enum(&{:?})", values.collect::<Vec<_>>())
                }
                Kind::Bool => "Bool".into(),
                Kind::Uint32 => "Uint32".into(),
                Kind::Int64 => "Int64".into(),
                Kind::Uint64 => "Uint64".into(),
                Kind::String => "String".into(),
                Kind::Bytes => "Bytes".into(),
                _ => return Err(format!("the type of {} has no Kind", field.full_name()).into()),
            };
            writeln!(
                fields,
                "Field {{ number: {}, name: {:?}, camel_case: {:?}, kind: Kind::{kind}, is_repeated: {}, \
                 oneof: {:?} }},",
                field.number(),
                field.name(),
                field.json_name(),
                field.is_list(),
                field.field_descriptor_proto().oneof_index,
            )?;
        }
        writeln!(
            self.code,
            "static {name}: Message = Message {{ name: {:?}, fields: &[\n{fields}] }};",
            message.name()
        )?;
        Ok(name)
    }
}
