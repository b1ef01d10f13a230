//! Asks another server of a `--join-or-bootstrap` list whether it is empty or a member.

use std::time::Duration;

use quorate_proto::v1::{IdentifyRequest, IdentifyResponse};
use tokio::time::timeout;

use crate::address::same;
use crate::peer_client;

/// Metadata in the responses of a server with an empty directory. Each value is one of its peer URLs.
pub const EMPTY_AT: &str = "quorate-empty-at-bin";
/// Timeout of one query.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// The state of another server of the list.
#[derive(Clone, Debug)]
pub enum Peer {
    Empty,
    Member(IdentifyResponse),
    /// The state could not be determined, for this reason.
    Unknown(String),
}

/// A response counts only if the server advertises `url`: a stale DNS record can lead to an unrelated server.
pub async fn query(url: &str) -> Peer {
    let request = peer_client::identify(url, IdentifyRequest::default());
    let is_dialled = |other: &String| same(other, url);
    match timeout(QUERY_TIMEOUT, request).await {
        Ok(Ok(known)) => {
            let mut members = known.members.iter();
            let responder = members.find(|member| member.id == known.member_id);
            match responder.map(|member| member.peer_urls.iter().any(is_dialled)) {
                Some(true) => Peer::Member(known),
                Some(false) => Peer::Unknown(format!("{url} advertises another address")),
                None => Peer::Unknown(format!("{url} is joining a cluster")),
            }
        }
        Ok(Err(status)) => {
            let mut empty_at = status.metadata().get_all_bin(EMPTY_AT).iter();
            if empty_at.any(|value| {
                value
                    .to_bytes()
                    .is_ok_and(|at| same(&String::from_utf8_lossy(&at), url))
            }) {
                return Peer::Empty;
            }
            let why = status.message().trim_start_matches(&format!("{url}: "));
            Peer::Unknown(format!("{url}: {why}"))
        }
        Err(_) => Peer::Unknown(format!("{url}: no response")),
    }
}
