//! The probes of a Consul registration's checks: their limits, their secrets, and running one.

use prost::Message as _;
use quorate_proto::v1::probe::Kind;
use quorate_proto::v1::{CheckProbe, CheckProbes, CheckRequest, PersistentInstance};
use quorate_tls::Connector;
use quorate_types::Error;

use crate::service_error::invalid;

/// Maximum number of checks in one registration.
pub const MAX_CHECKS: usize = 16;
/// Maximum encoded size of a registration's probes. The definitions of all persistent instances share one size limit.
const MAX_BYTES: usize = 16 << 10;

pub(super) fn check(all: &CheckProbes) -> Result<(), Error> {
    if all.probes.len() > MAX_CHECKS || all.encoded_len() > MAX_BYTES {
        return Err(invalid(
            "an instance may have 16 checks, with 16 KiB of URLs, headers and bodies; remove or shorten some",
        ));
    }
    for one in &all.probes {
        let probe = one.probe.as_ref();
        let probe = probe.filter(|probe| !matches!(probe.kind, Some(Kind::Checks(_))));
        super::check(probe.ok_or_else(|| invalid("a check needs exactly one probe"))?)?;
        let Some(request) = &one.request else {
            continue;
        };
        if request.secrets_withheld {
            return Err(invalid(
                "a check's secrets were withheld from its reader; read the instance with the role root",
            ));
        }
        request.upgrade.iter().try_for_each(super::tls::check)?;
        super::http::head(request)
            .map_err(|error| invalid(format!("in an HTTP check, {error}; correct it")))?;
    }
    Ok(())
}

/// Whether an instance has the probes that only Consul's API defines.
pub fn are_in(instance: &PersistentInstance) -> bool {
    let probe = instance.probe.as_ref();
    probe.is_some_and(|probe| matches!(probe.kind, Some(Kind::Checks(_))))
}

pub fn withhold_secrets(instance: &mut PersistentInstance) {
    let kind = instance.probe.as_mut().and_then(|one| one.kind.as_mut());
    if let Some(Kind::Checks(all)) = kind {
        for request in all.probes.iter_mut().filter_map(|one| one.request.as_mut()) {
            request.secrets_withheld = request.secrets.take().is_some();
        }
    }
}

/// Runs a probe like [`probe::run`](super::run), but by Consul's rules: only 2xx passes, and 429 fails with
/// [`Busy`](super::Busy).
///
/// The form of cluster version 4 has no request, so it does not say whether its user may probe other addresses. While
/// authentication is on, it is pinned if its address is an IP address, as that of a user without `operate` always is.
pub async fn run(
    check: &CheckProbe,
    address: &str,
    own: &Connector,
    is_auth_enabled: bool,
) -> anyhow::Result<()> {
    let Some(probe) = &check.probe else {
        anyhow::bail!("the check has no probe");
    };
    let plain = CheckRequest {
        is_pinned: is_auth_enabled && address.parse::<std::net::SocketAddr>().is_ok(),
        ..CheckRequest::default()
    };
    let request = check.request.as_ref().unwrap_or(&plain);
    super::run_with(probe, Some(request), address, own).await
}
