//! The security that `CHAOS_SECURE=true` adds: TLS, mutual TLS between members, tokens that keep expiring, and clients
//! without rights, whom no member may serve at any moment.

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::v1::access_client::AccessClient;
use quorate_proto::v1::{GrantServiceRequest, ServicePermission, ServiceScope};
use quorate_tests::cluster::{Cluster, authorized};
use quorate_tests::credentials::{Authorized, Credentials};
use quorate_tests::pki::{Authority, Pki, Tls};
use quorate_tests::server::Server;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::Code;

use crate::{hosts, registers, setting};

/// Shorter than most faults.
const TOKEN_FLAGS: [&str; 4] = ["--auth-token-ttl", "2", "--bcrypt-cost", "4"];
const PASSWORD: &str = "chaos-password";
const TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(50);

/// The certificates of so many members, if the run is to be secured.
pub(crate) fn pki(members: usize) -> Result<Option<Pki>> {
    let addresses: Vec<String> = (0..members).map(hosts::address).collect();
    let addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
    let is_secure = setting("CHAOS_SECURE", false)?;
    is_secure.then(|| Pki::for_hosts(&addresses)).transpose()
}

pub(crate) fn flags(pki: &Pki) -> Vec<&str> {
    [
        pki.client_flags(Tls::Server),
        pki.peer_flags(),
        TOKEN_FLAGS.into(),
    ]
    .concat()
}

/// Has a member start with `--secure`, and renew its certificate several times during a run.
pub(crate) fn run_secure(member: &mut Server, ca: &Authority) {
    member.add_flags(&["--secure", "--cert-lifetime", "15s"]);
    member.add_flags(&["--ca-cert-file", &ca.cert, "--ca-key-file", &ca.key]);
    member.add_flags(&TOKEN_FLAGS);
    let root = member.data_directory().join("root.pem");
    member.set_credentials(Credentials::from_file(&root.to_string_lossy()));
}

/// Adds a user with a password who may register and discover every service.
pub(crate) async fn add_provider(member: &Server) -> Result<Credentials> {
    let (root, user) = (member.credentials(), "provider");
    root.add_user(member.address(), user, PASSWORD, "elsewhere/")
        .await?;
    let grant = GrantServiceRequest {
        role: user.to_owned(),
        permission: Some(ServicePermission {
            scope: Some(ServiceScope {
                prefix: true,
                ..ServiceScope::default()
            }),
            discover: true,
            register: true,
            ..Default::default()
        }),
    };
    AccessClient::new(authorized(member)?)
        .grant_service(grant)
        .await?;
    Ok(root.anonymous().with_login(user, PASSWORD))
}

/// Enables authentication. Returns a user who is not root and may use all keys, and the clients without rights.
pub(crate) async fn enable(cluster: &mut Cluster) -> Result<(Credentials, Strangers)> {
    let first = &cluster.members()[0];
    let (anonymous, address) = (first.credentials().clone(), first.address().to_owned());
    cluster.enable_auth().await?;
    let root = cluster.members()[0].credentials();
    for (user, prefix) in [("worker", ""), ("outsider", "elsewhere/")] {
        root.add_user(&address, user, PASSWORD, prefix).await?;
    }
    let (stop, stopped) = watch::channel(());
    let mut attempts = JoinSet::new();
    for member in cluster.members() {
        for stranger in [&anonymous, &anonymous.with_login("outsider", PASSWORD)] {
            attempts.spawn(attempt(
                stranger.authorized(member.address())?,
                stopped.clone(),
            ));
        }
    }
    let strangers = Strangers { stop, attempts };
    Ok((anonymous.with_login("worker", PASSWORD), strangers))
}

/// For each member, a client without a login and a user without rights on the keys that they try.
pub(crate) struct Strangers {
    stop: watch::Sender<()>,
    attempts: JoinSet<Result<u64>>,
}

impl Strangers {
    /// Fails if a request has succeeded, or a client was never denied.
    pub(crate) async fn stop(self) -> Result<()> {
        drop(self.stop);
        let denials = self.attempts.join_all().await;
        let denials = denials.into_iter().collect::<Result<Vec<_>>>()?;
        ensure!(
            !denials.contains(&0),
            "a client without rights reached no member: {denials:?}"
        );
        println!(
            "{} requests without rights were denied",
            denials.iter().sum::<u64>()
        );
        Ok(())
    }
}

/// Reads and writes until it is stopped, and counts the denials.
async fn attempt(member: Authorized, stopped: watch::Receiver<()>) -> Result<u64> {
    let mut kv = KvClient::new(member);
    let mut denials = 0;
    // A serializable read needs no leader, so a member that starts or is cut off decides it alone.
    let read = RangeRequest {
        serializable: true,
        ..registers::get("forbidden")
    };
    while stopped.has_changed().is_ok() {
        let read = tokio::time::timeout(TIMEOUT, kv.range(read.clone())).await;
        let write = kv.put(registers::put("forbidden", 0, false));
        let write = tokio::time::timeout(TIMEOUT, write).await;
        for (what, outcome) in [
            ("read", read.map(Result::err)),
            ("write", write.map(Result::err)),
        ] {
            let Ok(failure) = outcome else { continue };
            let code = failure.map(|status| status.code());
            ensure!(code.is_some(), "a {what} without rights has succeeded");
            // As in etcd, a request without a token is an invalid argument.
            denials += u64::from(matches!(
                code,
                Some(Code::PermissionDenied | Code::InvalidArgument)
            ));
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(denials)
}
