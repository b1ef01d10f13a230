//! `--auto-repair`: a server without usable data has the member at its address removed, and joins in its place.
//!
//! The old member has acknowledged writes and votes that this server no longer has, so its ID is never used again. The
//! removal needs a quorum of the other voters, which therefore have every committed write, if they have the same history
//! ([`proof`]).

use std::sync::LazyLock;
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::v1::{History, IdentifyResponse, RemoveLostRequest};
use quorate_server_base::address::same;
use quorate_server_base::{peer_client, version};
use quorate_server_config::{Config, PeerUrl};
use quorate_server_data_dir::{Identity, InitialCluster, Predecessor, random_id};
use quorate_server_node::peers::Party;
use tonic::Status;

use super::automatic::retry;
use super::{joining, proof};

/// Identifies this process to a member that calls it back.
pub(super) static PROCESS: LazyLock<u64> = LazyLock::new(|| random_id().0);
/// Covers a read with a quorum, the call back and the membership change.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(15);
const HISTORY_TIMEOUT: Duration = Duration::from_secs(2);

/// The other members' peer URLs, from the flags and from the `old` identity.
pub(crate) fn contacts(
    config: &Config,
    initial: Option<&InitialCluster>,
    old: Option<&Identity>,
    own: &[String],
) -> Vec<String> {
    let listed = initial
        .into_iter()
        .flat_map(|cluster| cluster.members.values());
    let listed = listed.flat_map(|member| &member.peer_urls);
    let urls = listed.chain(old.into_iter().flat_map(Identity::contacts));
    let urls = urls
        .map(String::as_str)
        .chain(config.join.iter().map(PeerUrl::as_str));
    let others = urls.filter(|url| !own.iter().any(|own| same(own, url)));
    let mut others: Vec<_> = others.map(str::to_owned).collect();
    others.sort();
    others.dedup();
    others
}

/// The member at these URLs, if it has run before.
fn predecessor(known: &IdentifyResponse, own: &[String]) -> Option<u64> {
    let member = joining::find_at(known, own)?;
    (!member.client_urls.is_empty()).then_some(member.id)
}

/// Whether a running member shows that this initial member has run: the cluster lists it as started, or has removed it.
pub(super) fn has_run_before(initial: &InitialCluster, known: &IdentifyResponse) -> bool {
    let own = &initial.members[&initial.member_id].peer_urls;
    let is_removed = known.cluster_id == initial.cluster_id
        && !known.members.is_empty()
        && known
            .members
            .iter()
            .all(|member| member.id != initial.member_id);
    is_removed || predecessor(known, own).is_some()
}

/// Whether the cluster of the removed member `old` has put another member at this address, which does not run.
pub(crate) async fn has_lost_successor(
    contacts: &[String],
    own: &[String],
    old: &Identity,
) -> bool {
    let responses = join_all(contacts.iter().map(|url| joining::ask(url))).await;
    let has_successor = responses.iter().flatten().any(|known| {
        known.cluster_id == old.cluster_id.0
            && predecessor(known, own).is_some_and(|id| id != old.member_id.0)
    });
    // The address may have moved to another machine.
    has_successor
        && (join_all(own.iter().map(|url| joining::ask(url)))
            .await
            .iter())
        .all(Result::is_err)
}

/// Waits until the cluster of the `contacts` has a quorum and no earlier member of this server, however long that takes.
/// Returns the identity to join with. `old` is the member in a damaged directory.
pub(crate) async fn identity(
    contacts: &[String],
    own: &[String],
    old: Option<&Predecessor>,
) -> Identity {
    retry(async || {
        let responses = join_all(contacts.iter().map(|url| joining::ask(url))).await;
        let mut reasons = Vec::new();
        for (url, response) in contacts.iter().zip(responses) {
            match async { attempt(url, &response?, own, old).await }.await {
                Ok(identity) => return Ok(identity),
                Err(why) => reasons.push(format!("{url}: {why}")),
            }
        }
        Err(format!(
            "--auto-repair needs a quorum of the other members: {}",
            reasons.join("; ")
        ))
    })
    .await
}

async fn attempt(
    url: &str,
    known: &IdentifyResponse,
    own: &[String],
    old: Option<&Predecessor>,
) -> Result<Identity, String> {
    if old.is_some_and(|old| old.identity.cluster_id.0 != known.cluster_id) {
        return Err(
            "it is in another cluster than this directory; empty the directory to join that one"
                .to_owned(),
        );
    }
    if known.members.is_empty() {
        return Err("it is not part of a cluster yet".to_owned());
    }
    version::check_supported(known.cluster_version)?;
    if let Some(old) = old
        && !proof::may_discard(old, known, &history(url, known, &old.identity).await?, own)
    {
        return Err("it has never exchanged messages with this directory, which may have the only copy of the data; \
                    check the other members' volumes, or recover from this one with --force-new-cluster. To discard \
                    this data, empty the directory".to_owned());
    }
    let lost = predecessor(known, own).or(old.map(|old| old.identity.member_id.0));
    if let Some(lost) = lost {
        remove(url, known.cluster_id, lost).await?;
    }
    let here = joining::find_at(known, own).map(|member| member.id);
    let others = known
        .members
        .iter()
        .filter(|member| Some(member.id) != here);
    let contacts = others.flat_map(|member| member.peer_urls.clone()).collect();
    let added = here.filter(|_| here != lost);
    Ok(Identity::joined(known.cluster_id, added).with_contacts(contacts))
}

/// Asks the `known` member at `url` what it remembers of the `old` one.
async fn history(url: &str, known: &IdentifyResponse, old: &Identity) -> Result<History, String> {
    let request = History {
        envelope: Some(Party::beside(known, old.member_id.0).to(known.member_id)),
        directory: old.created_ms,
        ..History::default()
    };
    let call = async {
        let mut client = peer_client::client(peer_client::connect(url).await?);
        client.compare_history(request).await
    };
    Ok(within(HISTORY_TIMEOUT, call).await?.into_inner())
}

/// Asks the member at `url` to remove this server's earlier member.
async fn remove(url: &str, cluster_id: u64, member_id: u64) -> Result<(), String> {
    let request = RemoveLostRequest {
        cluster_id,
        member_id,
        process: *PROCESS,
    };
    let call = async {
        let mut client = peer_client::client(peer_client::connect(url).await?);
        client.remove_lost(request).await
    };
    within(REMOVAL_TIMEOUT, call).await?;
    tracing::warn!(
        member = format_args!("{member_id:x}"),
        "the cluster has removed this server's old member; joining as a new one"
    );
    Ok(())
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, String> {
    let response = tokio::time::timeout(limit, Box::pin(call)).await;
    let response = response.map_err(|_| "no response")?;
    response.map_err(|status| status.message().to_owned())
}
