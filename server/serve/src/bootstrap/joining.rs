//! Coming to a cluster that is there already.
//!
//! Somebody may have added the new member before it starts: then it finds itself among the members by its addresses.
//! With `--initial-cluster-state existing` that must be so, as with etcd. With `--join` it else takes an id of its own,
//! writes it down, and then asks to be added with it; so whenever it is interrupted, the next start goes on as the same
//! member.

use std::time::Duration;

use futures::future::join_all;
use quorate_proto::log::Member;
use quorate_proto::v1::{IdentifyRequest, IdentifyResponse};
use quorate_raft::{Node, ProposeError};
use quorate_server_base::address::is_local;
use quorate_server_base::service_error::Kind;
use quorate_server_base::{peer_client, version};
use quorate_server_config::{Config, PeerUrl};
use quorate_server_data_dir::{Identity, InitialCluster};
use tokio::time::Instant;
use tonic::Code;

use super::automatic;

/// How long members are waited for that do not answer yet, or have not heard of this one.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long a cluster that responds may be without a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two rounds of asking.
const TRY_AGAIN: Duration = Duration::from_millis(200);
/// How long a member may take to say who is there.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// An identity in the cluster of these members, for one that is to be reached at `own`.
pub(super) async fn identity(join: &[PeerUrl], own: &[String]) -> Result<Identity, String> {
    ask_until(join, |known| {
        let added = find_added(&known, own)?;
        // The member that has responded may be gone before this one is added.
        let urls = known
            .members
            .iter()
            .filter(|member| Some(member.id) != added)
            .flat_map(|member| &member.peer_urls);
        let contacts = urls.filter(|url| refuse_local(join, [*url]).is_ok());
        let identity = Identity::joined(known.cluster_id, added);
        Ok(Some(identity.with_contacts(contacts.cloned().collect())))
    })
    .await
}

/// The identity that was given to this member before it started.
pub(super) async fn identify_oneself(initial: &InitialCluster) -> Result<Identity, String> {
    let own = &initial.members[&initial.member_id];
    let others = initial.members.iter();
    let others = others.filter(|(id, _)| **id != initial.member_id);
    let urls = others.flat_map(|(_, other)| &other.peer_urls);
    let urls: Vec<PeerUrl> = urls.filter_map(|url| url.parse().ok()).collect();
    if urls.is_empty() {
        return Err(
            "--initial-cluster-state is existing, but --initial-cluster lists no other member to contact; add the \
             existing members to it".to_owned(),
        );
    }
    let found = ask_until(&urls, |known| {
        let added = find_added(&known, &own.peer_urls)?;
        Ok(added.map(|id| Identity::joined(known.cluster_id, Some(id))))
    });
    found.await.map_err(|why| {
        let urls = own.peer_urls.join(" ");
        format!("{why}; add this member with 'quorate member add {urls}', or start it with --join instead")
    })
}

/// The member with exactly these peer URLs.
pub(super) fn find_at<'a>(known: &'a IdentifyResponse, own: &[String]) -> Option<&'a Member> {
    let own = quorate_server_base::address::all_bare(own);
    let mut members = known.members.iter();
    members.find(|member| quorate_server_base::address::all_bare(&member.peer_urls) == own)
}

/// The member that was added to be reached there, and has not been started yet.
fn find_added(known: &IdentifyResponse, own: &[String]) -> Result<Option<u64>, String> {
    match find_at(known, own) {
        Some(member) if !member.client_urls.is_empty() => Err(format!(
            "the directory is empty, but member {id:x} at {urls} has already been started, and a member that lost \
             its log cannot safely vote again; check --data-dir or, if the data is lost, run 'quorate member \
             remove {id:x}' and start with --join",
            id = member.id,
            urls = own.join(",")
        )),
        found => Ok(found.map(|member| member.id)),
    }
}

/// Asks all of these again and again, until one has said what is looked for.
async fn ask_until<T>(
    urls: &[PeerUrl],
    look: impl Fn(IdentifyResponse) -> Result<Option<T>, String>,
) -> Result<T, String> {
    let deadline = Instant::now() + PATIENCE;
    let mut told = false;
    loop {
        let answers = join_all(urls.iter().map(|url| ask(url.as_str()))).await;
        let mut why = Vec::new();
        for (url, answer) in urls.iter().zip(answers) {
            match answer {
                Ok(known) if known.members.is_empty() => {
                    why.push(format!("{url} is not part of a cluster yet"));
                }
                Ok(known) => {
                    version::check_supported(known.cluster_version)?;
                    match look(known)? {
                        Some(found) => return Ok(found),
                        None => why.push(format!("{url} does not list this member")),
                    }
                }
                Err(error) => why.push(format!("{url}: {error}")),
            }
        }
        let why = why.join("; ");
        if Instant::now() > deadline {
            return Err(format!(
                "cannot join the cluster within {PATIENCE:?}: {why}"
            ));
        }
        if !std::mem::replace(&mut told, true) {
            tracing::info!(%why, "waiting to join the cluster");
        }
        tokio::time::sleep(TRY_AGAIN).await;
    }
}

/// What the member at an address knows.
pub(super) async fn ask(url: &str) -> Result<IdentifyResponse, String> {
    let asked = peer_client::identify(url, IdentifyRequest::default());
    match tokio::time::timeout(ANSWER_WITHIN, asked).await {
        Ok(Ok(known)) => Ok(known),
        Ok(Err(status)) if status.code() == Code::Unimplemented => Err(
            "this is a client address; use the member's peer address (its --listen-peer)"
                .to_owned(),
        ),
        Ok(Err(status)) if Kind::of_text(status.message()) == Kind::TlsRequired => Err(
            "this member requires TLS; if it runs with --secure, join with a token from 'quorate token create' \
             (--join-token-file), or else set --peer-cert-file"
                .to_owned(),
        ),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err("no response".to_owned()),
    }
}

/// Has this member added to the cluster it has the identity of, unless it is there. Returns when it has the log.
///
/// # Errors
/// One sentence.
pub(crate) async fn join(node: &Node, config: &Config, join: &[PeerUrl]) -> Result<(), String> {
    let status = node.status();
    if status
        .members
        .iter()
        .any(|member| member.id == status.member_id)
    {
        return Ok(());
    }
    let same_cluster = |known: IdentifyResponse| {
        if known.cluster_id == status.cluster_id {
            return Ok(Some(known));
        }
        Err(format!(
            "the data directory belongs to cluster {:016x}, but --join points to cluster {:016x}; correct --join, \
             or use an empty directory to join that cluster",
            status.cluster_id, known.cluster_id
        ))
    };
    let mut known = ask_until(join, same_cluster).await?;
    if !config.join_or_bootstrap.is_empty() {
        // The group may have shrunk since an earlier start chose this identity.
        automatic::until_in_group(&config.name, &known).await;
    }
    tracing::info!("requesting to be added to the cluster");
    let deadline = Instant::now() + LEADER_TIMEOUT;
    loop {
        let mut others = known.members;
        others.retain(|member| member.id != status.member_id);
        let urls = others.iter().flat_map(|other| &other.peer_urls);
        refuse_local(join, urls.clone())?;
        let mut urls: Vec<PeerUrl> = urls.filter_map(|url| url.parse().ok()).collect();
        match node.join(others).await {
            Ok(()) => return Ok(()),
            Err(ProposeError::NoLeader { .. }) if Instant::now() < deadline => {
                tracing::info!("waiting for the cluster to have a leader");
            }
            Err(ProposeError::Etcd(error)) => {
                return Err(format!("the cluster rejected this member: {error}"));
            }
            Err(error) => {
                return Err(format!(
                    "cannot add this member to the cluster: {error}; restart it to retry"
                ));
            }
        }
        // The next leader may be a member that was not listed yet, and the one in --join may be gone.
        urls.extend_from_slice(join);
        known = ask_until(&urls, same_cluster).await?;
    }
}

/// Refuses addresses that mean something else on each machine, unless all members are on one.
///
/// # Errors
/// One sentence.
pub(crate) fn refuse_local<'a>(
    join: &[PeerUrl],
    advertised: impl IntoIterator<Item = &'a String>,
) -> Result<(), String> {
    if join.is_empty() || join.iter().any(|url| is_local(url.as_str())) {
        return Ok(());
    }
    let mut advertised = advertised.into_iter();
    match advertised.find(|url| is_local(url)) {
        None => Ok(()),
        Some(url) => Err(format!(
            "a member advertises the peer URL {url}, which other machines cannot reach; give that member a \
             routable address with --advertise-peer or --listen-peer"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_finds_itself_unless_it_ran_before() {
        let member = |id, peer: &[&str], client: &[&str]| Member {
            id,
            peer_urls: peer.iter().map(ToString::to_string).collect(),
            client_urls: client.iter().map(ToString::to_string).collect(),
            ..Member::default()
        };
        let known = IdentifyResponse {
            members: vec![
                member(1, &["http://a:1"], &["http://a:2"]),
                member(2, &["http://b:1", "http://b:3"], &[]),
            ],
            ..IdentifyResponse::default()
        };
        let find = |urls: &[&str]| {
            let urls: Vec<String> = urls.iter().map(ToString::to_string).collect();
            find_added(&known, &urls)
        };
        assert_eq!(find(&["http://b:3", "http://b:1"]), Ok(Some(2)));
        assert_eq!(find(&["http://b:1"]), Ok(None));
        assert!(find(&["http://a:1"]).unwrap_err().contains("remove 1'"));
    }

    #[test]
    fn addresses_that_hold_on_one_machine_only_are_refused_across_machines() {
        let url = |text: &str| -> PeerUrl { text.parse().unwrap() };
        let own = |text: &str| [format!("http://{text}")];
        let there = [url("10.0.0.1:2380")];
        for local in ["127.0.0.1:2380", "0.0.0.0:2380", "[::]:2380", "localhost:1"] {
            let refused = refuse_local(&there, &own(local)).unwrap_err();
            assert!(refused.contains(local), "{refused}");
            assert!(refuse_local(&[url("127.0.0.1:1")], &own(local)).is_ok());
            assert!(refuse_local(&[], &own(local)).is_ok(), "it joins nobody");
        }
        assert!(refuse_local(&there, &own("10.0.0.2:2380")).is_ok());
        assert!(refuse_local(&there, &own("node-2:2380")).is_ok());
    }
}
