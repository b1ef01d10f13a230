//! Which address a Consul check may probe. Without the `operate` right, only the host that the request came from.

use std::net::{IpAddr, SocketAddr};

use quorate_auth::ServiceRight::{self, Operate, Register};
use quorate_server_base::address;
use quorate_server_service::{Permitted, may_run_checks_of};
use quorate_types::Error;

use super::{DefinedCheck, Registration};
use crate::sender::Sender;

/// Sets the addresses that the checks' probes connect to. Returns the right that allows them.
pub(super) async fn admit(
    user: &Permitted,
    one: &Registration,
    checks: &mut [DefinedCheck],
    sender: &Sender<'_>,
) -> Result<ServiceRight, Error> {
    let (may_operate, mut right) = (user.require(&one.service, Operate).is_ok(), Register);
    // Only a client on the agent's host may have its loopback probed.
    let agents = sender.local_agent().zip(one.record.agent.as_ref());
    let has_agent =
        agents.is_some_and(|(own, recorded)| may_run_checks_of(&own.into(), &recorded.into()));
    let caller = sender.caller;
    let source = if user.is_on_one_host() {
        caller.source
    } else {
        sender.source()
    };
    for DefinedCheck { check, probe } in checks {
        let Some(given) = check.target.take() else {
            continue;
        };
        let mut target = as_seen_by_servers(&given, source);
        if may_operate {
            right = Operate;
        } else {
            target = user
                .require_own_host(&target, caller, "a TTL check")
                .await?;
        }
        let at_agent = if address::is_local(&given) {
            &given
        } else {
            &target
        };
        check.details.agent_target = has_agent.then(|| at_agent.clone());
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
