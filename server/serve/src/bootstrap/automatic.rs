//! `--join-or-bootstrap`: one list of servers for every start, whether or not their cluster exists yet.
//!
//! A server that does not respond may hold a cluster's data, so silence never permits a bootstrap. Instead, a server
//! with an empty directory reports that on its peer port while it waits. The first server of the list bootstraps once
//! all the others report it, and all the others only ever join.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::v1::peer_client::PeerClient;
use quorate_proto::v1::{GroupSizeRequest, IdentifyResponse};
use quorate_server_base::address::same;
use quorate_server_base::peer_state::{EMPTY_AT, Peer, QUERY_TIMEOUT, query};
use quorate_server_base::{group, peer_client, version};
use quorate_server_config::{Config, PeerUrl};
use quorate_server_data_dir::Identity;
use tokio::time::timeout;
use tonic::Status;
use tonic::metadata::MetadataValue;

use super::{joining, refuse_idle_founder, replacing};
use crate::listener::waiting::{self, SharedListener};

/// Pause between two rounds of queries.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, PartialEq)]
enum Decision<'a> {
    Bootstrap,
    /// With the ID under which this member was already added, if it was.
    Join(&'a IdentifyResponse, Option<u64>),
    /// The member with this ID has run at this address, and its data is gone.
    Replace(u64),
}

/// This server, as far as the decision depends on it.
struct Own<'a> {
    urls: &'a [String],
    is_first: bool,
    /// The cluster that removed the member in the data directory.
    removed_from: Option<u64>,
}

/// Waits until this server can bootstrap or join, however long that takes, and returns its new identity. The directory
/// is empty, or belongs to the `removed` member. `config.join` has the other servers.
///
/// # Errors
/// One sentence, if waiting cannot help.
pub(crate) async fn identity(
    config: &Config,
    urls: &[String],
    removed: Option<&Identity>,
) -> Result<Identity, String> {
    let first = config.join_or_bootstrap.first();
    let own = Own {
        urls,
        is_first: first.is_some_and(|first| urls.iter().any(|url| same(url, first.as_str()))),
        removed_from: removed.map(|identity| identity.cluster_id.0),
    };
    retry(async || {
        let states = join_all(config.join.iter().map(|url| query(url.as_str()))).await;
        let others: Vec<_> = config.join.iter().zip(states).collect();
        Ok(match decide(&own, &others)? {
            Decision::Bootstrap => refuse_idle_founder(config.role).map(|()| {
                tracing::info!("no listed server has data; bootstrapping a new cluster");
                Identity::random()
            }),
            Decision::Replace(_) if config.auto_repair => {
                let contacts = replacing::contacts(config, None, None, urls);
                Ok(Box::pin(replacing::identity(&contacts, urls, None)).await)
            }
            Decision::Replace(id) => return Err(format!(
                "the cluster has a member at this address, but its data is not in this directory; check the volume. If \
                 the data is lost, run 'quorate member remove {id:x}', and this server joins as a new member"
            )),
            Decision::Join(cluster, id) => {
                check_group_size(&config.name, cluster).await?;
                version::check_supported(cluster.cluster_version)
                    .map(|()| Identity::joined(cluster.cluster_id, id))
            }
        })
    }).await
}

/// Waits until the size of this member's group has room for it.
pub(super) async fn until_in_group(name: &str, cluster: &IdentifyResponse) {
    retry(async || check_group_size(name, cluster).await).await;
}

/// Repeats an attempt until it succeeds, and logs each new reason to wait.
pub(super) async fn retry<T>(attempt: impl AsyncFn() -> Result<T, String>) -> T {
    let mut logged = String::new();
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(why) if why == logged => {}
            Err(why) => {
                tracing::info!("waiting to join a cluster: {why}");
                logged = why;
            }
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// The error is the reason to wait.
fn decide<'a>(own: &Own<'_>, others: &'a [(&PeerUrl, Peer)]) -> Result<Decision<'a>, String> {
    let (mut members, mut unknown) = (Vec::new(), Vec::new());
    for (url, state) in others {
        match state {
            Peer::Empty => {}
            Peer::Member(known) => members.push((url, known)),
            Peer::Unknown(why) => unknown.push(why.as_str()),
        }
    }
    let Some(&(url, cluster)) = members.first() else {
        return if !unknown.is_empty() {
            Err(format!(
                "no member responds, and a new cluster needs every listed server to be running and empty: {}",
                unknown.join("; ")
            ))
        } else if own.removed_from.is_some() {
            Err("this directory belongs to a removed member, and no other server has data; empty it to allow a new \
                 cluster".to_owned())
        } else if own.is_first {
            Ok(Decision::Bootstrap)
        } else {
            Err("the server that advertises the first address of --join-or-bootstrap has not bootstrapped yet"
                .to_owned())
        };
    };
    let id = cluster.cluster_id;
    if let Some((other, _)) = members.iter().find(|(_, known)| known.cluster_id != id) {
        return Err(format!(
            "{url} and {other} are in different clusters; stop the one that is out of date"
        ));
    }
    if let Some(old) = own.removed_from.filter(|old| *old != id) {
        return Err(format!(
            "this directory belongs to a removed member of cluster {old:016x}, but {url} is in cluster {id:016x}; \
             empty the directory to join that cluster"
        ));
    }
    match joining::find_at(cluster, own.urls) {
        Some(member) if !member.client_urls.is_empty() => Ok(Decision::Replace(member.id)),
        added => Ok(Decision::Join(cluster, added.map(|member| member.id))),
    }
}

/// Fails if `quorate resize` has made this member's group too small for it, or if that cannot be read.
async fn check_group_size(name: &str, cluster: &IdentifyResponse) -> Result<(), String> {
    let Some((group, number)) = group::split(name) else {
        return Ok(());
    };
    let mut why = "no member has an address".to_owned();
    for url in cluster.members.iter().flat_map(|member| &member.peer_urls) {
        match timeout(QUERY_TIMEOUT, group_size(url, group)).await {
            Ok(Ok(Some(size))) if number >= size => {
                return Err(format!(
                    "the group '{group}' was resized to {size}; stop this server, or run 'quorate resize {group}={}'",
                    u64::from(number) + 1
                ));
            }
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => why = format!("{url}: {}", error.message()),
            Err(_) => why = format!("{url}: no response"),
        }
    }
    Err(format!(
        "the cluster has no quorum, or its members are unreachable: {why}"
    ))
}

/// Reads a group's size from a member's peer port, which needs no login.
async fn group_size(url: &str, group: &str) -> Result<Option<u32>, Status> {
    let request = GroupSizeRequest {
        group: group.to_owned(),
    };
    let mut client = PeerClient::new(peer_client::connect(url).await?);
    Ok(client.group_size(request).await?.get_ref().size)
}

/// Fails every peer request as unavailable, which other callers take for a server that is down.
pub(crate) async fn respond(listeners: Vec<SharedListener>, empty_at: &[String]) -> Infallible {
    let mut status = Status::unavailable("the server is waiting to join a cluster");
    status
        .metadata_mut()
        .insert(peer_client::WAITING_PROCESS, (*replacing::PROCESS).into());
    for url in empty_at {
        let value = MetadataValue::from_bytes(url.as_bytes());
        status.metadata_mut().append_bin(EMPTY_AT, value);
    }
    waiting::reject_all(listeners, status).await
}

#[cfg(test)]
mod tests {
    use quorate_proto::log::Member;

    use super::*;

    fn member(cluster_id: u64, members: Vec<Member>) -> Peer {
        Peer::Member(IdentifyResponse {
            cluster_id,
            members,
            ..IdentifyResponse::default()
        })
    }

    fn decision(is_first: bool, removed_from: Option<u64>, others: &[Peer]) -> String {
        let url: PeerUrl = "other:1".parse().unwrap();
        let others: Vec<_> = others.iter().map(|peer| (&url, peer.clone())).collect();
        let own = Own {
            urls: &["http://own:1".to_owned()],
            is_first,
            removed_from,
        };
        match decide(&own, &others) {
            Ok(Decision::Bootstrap) => "bootstrap".to_owned(),
            Ok(Decision::Join(cluster, id)) => format!("join {} as {id:?}", cluster.cluster_id),
            Ok(Decision::Replace(id)) => format!("replace {id:x}"),
            Err(why) => format!("wait: {why}"),
        }
    }

    #[test]
    fn only_the_first_of_servers_that_are_all_empty_bootstraps() {
        let silent = Peer::Unknown("no response".to_owned());
        assert_eq!(decision(true, None, &[]), "bootstrap");
        assert_eq!(decision(true, None, &[Peer::Empty]), "bootstrap");
        assert!(decision(false, None, &[Peer::Empty]).starts_with("wait"));
        assert!(decision(true, Some(7), &[Peer::Empty]).starts_with("wait"));
        assert!(decision(true, None, &[Peer::Empty, silent.clone()]).starts_with("wait"));
        let others = [Peer::Empty, silent, member(7, vec![])];
        assert_eq!(decision(true, None, &others), "join 7 as None");
    }

    #[test]
    fn a_server_joins_only_an_unambiguous_cluster_at_a_free_address() {
        let two = [member(7, vec![]), member(8, vec![])];
        assert!(decision(false, None, &two).contains("different clusters"));
        assert_eq!(decision(false, Some(7), &two[..1]), "join 7 as None");
        assert!(decision(false, Some(7), &two[1..]).contains("empty the directory"));

        let mut own = Member {
            id: 26,
            peer_urls: vec!["http://own:1".to_owned()],
            ..Member::default()
        };
        let added = [member(7, vec![own.clone()])];
        assert_eq!(decision(false, None, &added), "join 7 as Some(26)");
        own.client_urls.push("http://own:2".to_owned());
        assert_eq!(decision(true, None, &[member(7, vec![own])]), "replace 1a");
    }
}
