//! Which address a Consul check may probe. Without the `operate` right, only the host that the request came from.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use quorate_auth::ServiceRight::{self, Operate, Register};
use quorate_server_base::{address, probe};
use quorate_server_service::{Caller, Permitted};
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::DefinedCheck;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Sets the addresses that the checks' probes connect to. Returns the right that allows them.
pub(super) async fn admit(
    user: &Permitted,
    service: &ServiceKey,
    checks: &mut [DefinedCheck],
    caller: &Caller,
) -> Result<ServiceRight, Error> {
    let (may_operate, mut right) = (user.require(service, Operate).is_ok(), Register);
    for DefinedCheck { check, probe } in checks {
        let Some(given) = check.target.take() else {
            continue;
        };
        let mut target = as_seen_by_servers(&given, caller.source);
        if may_operate {
            right = Operate;
        } else {
            target = require_own(user, &target, caller).await?;
        }
        if let Some(request) = probe.as_mut().and_then(|probe| probe.request.as_mut()) {
            request.is_pinned = !may_operate;
            if given != target {
                request.authority = given;
            }
        }
        check.target = Some(target);
    }
    Ok(right)
}

/// Replaces `localhost` and its like with the client's address: in Consul, they mean the host of the client's own agent.
fn as_seen_by_servers(target: &str, source: Option<IpAddr>) -> String {
    let remote = source.filter(|source| !source.is_loopback());
    match (remote, address::split(target).1.parse()) {
        (Some(source), Ok(port)) if address::is_local(target) => {
            SocketAddr::new(source, port).to_string()
        }
        _ => target.to_owned(),
    }
}

/// Requires `target` to be on the client's own host. Returns it as an IP address, so that a later change in DNS cannot
/// redirect the probe.
async fn require_own(user: &Permitted, target: &str, caller: &Caller) -> Result<String, Error> {
    let why = match caller.source {
        // An edge node could name any address.
        _ if caller.is_source_reported => {
            "the client is not on the host of its edge node".to_owned()
        }
        None => "the request came through a proxy".to_owned(),
        // Any member may be the one that probes, and its loopback is not the client's.
        Some(source) if source.is_loopback() && !user.is_on_one_host() => {
            "the request came over loopback, and the cluster spans several hosts".to_owned()
        }
        Some(source) => {
            let found = tokio::time::timeout(LOOKUP_TIMEOUT, probe::resolve(target)).await;
            let mut found = found.into_iter().flatten().flatten();
            match found.find(|one| one.ip().to_canonical() == source) {
                Some(own) => return Ok(SocketAddr::new(source, own.port()).to_string()),
                None => format!("the request came from {source}"),
            }
        }
    };
    Err(Error::new(
        ErrorCode::PermissionDenied,
        format!(
            "permission denied: without the operate right, a check can only probe the client's own host, but this one \
             probes {target} and {why}; use the client's own address, or a TTL check"
        ),
    ))
}
