//! Looks after this member's address in the membership: records its move to TLS, and names a changed address as the
//! cause when it loses contact with the cluster.
//!
//! The other members keep dialing the address in the membership. It may differ from the listen address for good
//! reasons, such as NAT, so a difference alone is not reported.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_raft::MemberChange;
use quorate_server_base::address;

use crate::member::Member;

/// Pause before the membership is looked at again.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Changes the scheme of this member's recorded peer URLs to `https`. For a member that accepts only TLS.
pub async fn record_tls(member: Member) {
    loop {
        // Its own copy of the membership may be old, and must not undo a newer address.
        if member.read_barrier().await.is_ok() {
            let status = member.node().status();
            let id = status.member_id;
            if let Some(own) = status.members.iter().find(|known| known.id == id) {
                let recorded = &own.member.peer_urls;
                if recorded.iter().all(|url| address::is_tls(url)) {
                    return;
                }
                let addresses = address::all_bare(recorded).into_iter();
                let mut peer_urls: Vec<_> = addresses.map(address::with_tls).collect();
                peer_urls.dedup();
                match member
                    .change_members(MemberChange::Move { id, peer_urls })
                    .await
                {
                    Ok(()) => {
                        return tracing::info!("recorded https:// in this member's peer URLs");
                    }
                    Err(status) => tracing::debug!(%status, "cannot record https:// yet"),
                }
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Logs once, when the member is first cut off, if it does not listen at its recorded address.
pub async fn warn_if_changed(member: Member, listening: Vec<SocketAddr>) {
    member.node().cut_off().await;
    let status = member.node().status();
    let Some(own) = status
        .members
        .iter()
        .find(|known| known.id == status.member_id)
    else {
        return;
    };
    let recorded = &own.member.peer_urls;
    let is_served = |url: &String| {
        address::is_unix(url) || listening.iter().any(|address| may_reach(url, *address))
    };
    if !recorded.iter().any(is_served) {
        tracing::error!(
            "the other members dial this one at {}, but it listens on {listening:?}; unless that address is forwarded \
             here, restore --listen-peer or run 'quorate member update {:016x} NEW_ADDRESS' against another member",
            recorded.join(","),
            status.member_id,
        );
    }
}

/// Whether a connection to `url` can arrive at `address`, as far as that is known without resolving names.
fn may_reach(url: &str, address: SocketAddr) -> bool {
    let authority = address::bare(url);
    match authority.parse::<SocketAddr>() {
        Ok(dialed) if !address.ip().is_unspecified() => dialed == address,
        _ => authority.ends_with(&format!(":{}", address.port())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_wildcards_are_compared_by_port() {
        for (url, listening, reaches) in [
            ("http://10.0.0.1:2380", "10.0.0.1:2380", true),
            ("http://10.0.0.1:2380", "10.0.0.2:2380", false),
            ("http://10.0.0.1:2380", "0.0.0.0:2380", true),
            ("http://10.0.0.1:2380", "0.0.0.0:380", false),
            ("http://node:2380", "10.0.0.2:2380", true),
            ("http://[::1]:2380", "[::1]:2480", false),
        ] {
            assert_eq!(
                may_reach(url, listening.parse().unwrap()),
                reaches,
                "{url} at {listening}"
            );
        }
    }
}
