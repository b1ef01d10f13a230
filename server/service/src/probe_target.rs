//! Without the `operate` right, a client can have the servers probe only the host that its request came from.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_server_base::probe;
use quorate_types::{Error, ErrorCode};

use super::{Caller, Permitted};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

impl Permitted {
    /// Requires `target` to be on the client's own host. Returns it as an IP address, so that a later change in DNS cannot
    /// redirect the probe.
    pub async fn require_own_host(
        &self,
        target: &str,
        caller: &Caller,
        alternative: &str,
    ) -> Result<String, Error> {
        let why = match caller.source {
            // An edge node could name any address.
            _ if caller.is_source_reported => {
                "the client is not on the host of its edge node".to_owned()
            }
            None => "the request came through a proxy".to_owned(),
            // Any member may be the one that probes, and its loopback is not the client's.
            Some(source) if source.is_loopback() && !self.is_on_one_host() => {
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
             probes {target} and {why}; use the client's own address, or {alternative}"
            ),
        ))
    }
}
