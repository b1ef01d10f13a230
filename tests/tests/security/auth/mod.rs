//! Users, roles and rights on etcd's operations.

mod cluster;
mod keys;
mod logins;
mod streams;

use std::fmt::Debug;

use anyhow::Result;
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{
    AuthRoleRevokePermissionRequest, AuthUserChangePasswordRequest, LeaseGrantRequest, PutRequest,
    RangeRequest,
};
use quorate_tests::cluster::authorized;
use quorate_tests::credentials::{Authorized, Credentials};
use quorate_tests::server::Server;
use tonic::Status;

const CHEAP: [&str; 2] = ["--bcrypt-cost", "4"];
const DENIED: &str = "etcdserver: permission denied";
const ANONYMOUS: &str = "etcdserver: user name is empty";
const INVALID_TOKEN: &str = "etcdserver: invalid auth token";

/// A server with authentication, and the user alice, who may read and write the keys under `a/`.
async fn start(flags: &[&str]) -> Result<Server> {
    let mut server = Server::start_with(&[&CHEAP, flags].concat())?;
    server.enable_auth().await?;
    add_alice(&server).await?;
    Ok(server)
}

async fn add_alice(server: &Server) -> Result<()> {
    let root = server.credentials();
    root.add_user(server.address(), "alice", "secret", "a/")
        .await
}

async fn log_in(server: &Server, password: &str) -> Result<String> {
    let alice = Credentials::default().with_login("alice", password);
    alice.token(server.address()).await
}

/// A channel that always sends this token, and never logs in again.
async fn with_token(server: &Server, token: &str) -> Result<Authorized> {
    let channel = Credentials::default().channel(server.address()).await?;
    Authorized::with_token(channel, token)
}

async fn as_alice(server: &Server) -> Result<Authorized> {
    with_token(server, &log_in(server, "secret").await?).await
}

async fn revoke_alices_keys(server: &Server) -> Result<()> {
    let request = AuthRoleRevokePermissionRequest {
        role: "alice".into(),
        key: "a/".into(),
        range_end: "a0".into(),
    };
    AuthClient::new(authorized(server)?)
        .role_revoke_permission(request)
        .await?;
    Ok(())
}

async fn change_alices_password(server: &Server) -> Result<()> {
    let request = AuthUserChangePasswordRequest {
        name: "alice".into(),
        password: "new".into(),
        ..Default::default()
    };
    AuthClient::new(authorized(server)?)
        .user_change_password(request)
        .await?;
    Ok(())
}

/// A lease, with this key unless it is empty.
async fn lease(channel: Authorized, key: &str, ttl: i64) -> Result<i64> {
    let request = LeaseGrantRequest { ttl, id: 0 };
    let lease = LeaseClient::new(channel.clone())
        .lease_grant(request)
        .await?
        .into_inner()
        .id;
    if !key.is_empty() {
        KvClient::new(channel)
            .put(PutRequest { lease, ..put(key) })
            .await?;
    }
    Ok(lease)
}

fn put(key: &str) -> PutRequest {
    PutRequest {
        key: key.into(),
        ..PutRequest::default()
    }
}

fn range(key: &str, range_end: &str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        ..RangeRequest::default()
    }
}

#[track_caller]
fn rejection<T: Debug>(result: Result<T, Status>) -> String {
    result.unwrap_err().message().to_owned()
}
