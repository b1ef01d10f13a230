//! How a member comes to its cluster: from the flags of its first start to its identity.
//!
//! Founders derive ids as etcd derives them, so that all come to the same ones without asking each other. Who comes
//! later asks those that are there ([`joining`]). Founders that the flags don't name are found by DNS ([`srv`]), or by
//! a list that another cluster keeps ([`gathering`]). With [`automatic`], the other servers' state decides between
//! founding and joining. A join token is first exchanged for a certificate ([`enrollment`]).

pub(crate) mod automatic;
pub(crate) mod enrollment;
mod gathering;
pub(crate) mod joining;
pub(crate) mod proxy;
pub(crate) mod restart;
mod srv;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::v1::{IdentifyRequest, IdentifyResponse};
use quorate_raft::{Founding, Member, Node};
use sha1::{Digest, Sha1};

use self::gathering::Place;
use crate::config::{Config, InitialClusterState, InitialMember, PeerUrl, Role};
use crate::data_dir::{Identity, Origin};
use crate::{peers, voters};

/// How long the others may take to say whether they know this member already. They may all be starting.
const ASKED_WITHIN: Duration = Duration::from_secs(1);

/// A cluster to be founded, and which of its members this one is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InitialCluster {
    pub(crate) cluster_id: u64,
    pub(crate) member_id: u64,
    /// All of them, by id.
    pub(crate) members: BTreeMap<u64, Member>,
}

impl InitialCluster {
    /// What the flags say; `None` if they name no other members. The error is one sentence.
    pub(crate) fn of(config: &Config) -> Result<Option<Self>, String> {
        if config.initial_cluster.is_empty() {
            return Ok(None);
        }
        let founders = &config.initial_cluster;
        let initial = Self::new(founders, &config.name, &config.initial_cluster_token)?;
        let named = founders.iter().filter(|member| member.name == config.name);
        let named: BTreeSet<&PeerUrl> = named.map(|member| &member.url).collect();
        let advertised: BTreeSet<&PeerUrl> = config.advertise_peer.iter().collect();
        if !advertised.is_empty() && advertised != named {
            return Err(format!(
                "--initial-cluster and --advertise-peer give different URLs for '{}'; make them match, or remove \
                 --advertise-peer",
                config.name
            ));
        }
        Ok(Some(initial))
    }

    /// The cluster of these, of which this one has that name. The error is one sentence.
    fn new(founders: &[InitialMember], name: &str, token: &str) -> Result<Self, String> {
        let mut urls: BTreeMap<&str, BTreeSet<&PeerUrl>> = BTreeMap::new();
        let mut owners: BTreeMap<&PeerUrl, &str> = BTreeMap::new();
        for member in founders {
            if let Some(other) = owners.insert(&member.url, &member.name) {
                return Err(format!(
                    "--initial-cluster assigns {} to both '{other}' and '{}'; each member needs its own address",
                    member.url, member.name
                ));
            }
            urls.entry(&member.name).or_default().insert(&member.url);
        }
        if !urls.contains_key(name) {
            let names: Vec<&str> = urls.keys().copied().collect();
            return Err(format!(
                "this member's name '{name}' is not in --initial-cluster ({}); set --name to one of those names, \
                 or add this member to the list",
                names.join(", ")
            ));
        }
        let mut members = BTreeMap::new();
        let mut member_id = 0;
        for (of, urls) in urls {
            let id = derive_member_id(&urls, token);
            if of == name {
                member_id = id;
            }
            let member = Member {
                name: of.to_owned(),
                peer_urls: urls.iter().map(ToString::to_string).collect(),
                ..Member::default()
            };
            members.insert(id, member);
        }
        Ok(Self {
            cluster_id: derive_cluster_id(members.keys()),
            member_id,
            members,
        })
    }

    /// The identity of this member, if it may take it: it has not run before, and the listed members that are
    /// running are in the same cluster.
    ///
    /// # Errors
    /// One sentence.
    pub(crate) async fn found(&self, config: &Config) -> Result<Identity, String> {
        if config.initial_cluster_state == InitialClusterState::Existing {
            return joining::identify_oneself(self).await;
        }
        refuse_idle_founder(config.role)?;
        for (url, known) in self.ask_others().await {
            if known.cluster_id != self.cluster_id {
                return Err(format!(
                    "the directory is empty and --initial-cluster would bootstrap a new cluster, but {url} already \
                     runs in cluster {:016x}; check --data-dir. To add this member to that cluster, remove any old \
                     entry with 'quorate member remove' and start with --join instead",
                    known.cluster_id
                ));
            }
            if self.has_started(&known) {
                return Err(format!(
                    "the directory is empty, but {url} reports that member '{}' has already been started, and a \
                     member that lost its log cannot safely vote again; check --data-dir or, if the data is lost, \
                     run 'quorate member remove' and start with --join instead",
                    config.name
                ));
            }
        }
        Ok(self.identity())
    }

    /// The identity of this member in a restored cluster. The cluster that the snapshot is from may still run.
    ///
    /// # Errors
    /// One sentence.
    pub(crate) async fn restored(&self) -> Result<Identity, String> {
        let others = self.ask_others().await;
        match others.iter().find(|(_, known)| self.has_started(known)) {
            None => Ok(self.identity()),
            Some((url, _)) => Err(format!(
                "{url} already runs in the cluster that this restore would create, and this member has been part of \
                 it; to restore again, stop all members and use a new --initial-cluster-token. To replace only this \
                 member, run 'quorate member remove' and start it with --join"
            )),
        }
    }

    fn identity(&self) -> Identity {
        if let Some(advice) = voters::advice(self.members.len()) {
            tracing::warn!("{advice}");
        }
        Identity::founder(self.cluster_id, self.member_id, &self.members)
    }

    /// What the other listed members that are running know, by their URL.
    async fn ask_others(&self) -> Vec<(&str, IdentifyResponse)> {
        let others = self.members.iter().filter(|(id, _)| **id != self.member_id);
        let asked = others.map(|(_, other)| async move {
            let url = other.peer_urls.first()?.as_str();
            let asked = peers::identify(url, IdentifyRequest::default());
            Some((
                url,
                tokio::time::timeout(ASKED_WITHIN, asked).await.ok()?.ok()?,
            ))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Whether another member of this cluster knows that this one has run: it publishes its client URLs then.
    fn has_started(&self, known: &IdentifyResponse) -> bool {
        let mut members = known.members.iter();
        known.cluster_id == self.cluster_id
            && members.any(|member| member.id == self.member_id && !member.client_urls.is_empty())
    }
}

/// The identity of a member whose data directory is empty, and which the others reach at `own`.
///
/// # Errors
/// One sentence.
pub(crate) async fn identity(
    config: &Config,
    initial: Option<&InitialCluster>,
    own: &[String],
) -> Result<Identity, String> {
    if !config.join.is_empty() {
        return joining::identity(&config.join, own).await;
    }
    if let Some(initial) = initial {
        return initial.found(config).await;
    }
    let proxied = Box::pin(proxy::discover(config, own)).await?;
    if !proxied.is_empty() {
        return join_discovered(&proxied, own).await;
    }
    if let Some(discovery) = &config.discovery_v2 {
        return match gathering::v2::gather(discovery, &config.name, Some(own)).await? {
            Place::Founder(cluster) => cluster.found(config).await,
            Place::Surplus(_) if discovery.fallback.role().is_none() => Err(
                "the cluster of --discovery already has all its initial members; join it with --join, or set \
                 --discovery-fallback to proxy"
                    .to_owned(),
            ),
            Place::Surplus(founders) => join_discovered(&founders, own).await,
        };
    }
    if let Some(discovery) = &config.discovery_srv {
        let cluster = srv::cluster(discovery, own, &config.initial_cluster_token).await?;
        return cluster.found(config).await;
    }
    if let Some(discovery) = &config.discovery {
        return match gathering::gather(discovery, &config.name, own).await? {
            Place::Founder(cluster) => cluster.found(config).await,
            Place::Surplus(_) if discovery.fallback.role().is_none() => Err(format!(
                "the cluster for discovery token '{}' already has all its initial members; join it with --join, \
                 or set --discovery-fallback to learner or proxy",
                discovery.token
            )),
            Place::Surplus(founders) => join_discovered(&founders, own).await,
        };
    }
    refuse_idle_founder(config.role)?;
    if let Some(advice) = voters::advice(1) {
        tracing::warn!("{advice}");
    }
    Ok(Identity::random())
}

/// An identity in the cluster of discovered members.
async fn join_discovered(members: &[PeerUrl], own: &[String]) -> Result<Identity, String> {
    let identity = joining::identity(members, own).await?;
    // The list may be gone when it starts again, before it was added.
    let contacts = members.iter().map(ToString::to_string).collect();
    Ok(identity.with_contacts(contacts))
}

/// What a member is, by its flags and how it came to its cluster.
pub(crate) fn role(config: &Config, identity: &Identity) -> Role {
    let fallback = config
        .discovery
        .as_ref()
        .map(|discovery| discovery.fallback);
    let fallback = fallback.or(config.discovery_v2.as_ref().map(|v2| v2.fallback));
    let is_surplus = identity.origin() == Origin::Joined && config.etcd.proxy.is_none();
    let role = fallback.and_then(|fallback| fallback.role());
    role.filter(|_| is_surplus).unwrap_or(config.role)
}

/// Has a member added to the cluster it came to later, unless it is there. Without anybody to ask, somebody else does
/// that.
///
/// # Errors
/// One sentence.
pub(crate) async fn join(node: &Node, config: &Config, identity: &Identity) -> Result<(), String> {
    let noted = identity.contacts().iter();
    let noted = noted.filter_map(|url| url.parse::<PeerUrl>().ok());
    let members: Vec<PeerUrl> = config.join.iter().cloned().chain(noted).collect();
    if members.is_empty() {
        return Ok(());
    }
    joining::join(node, config, &members).await
}

/// Who founds a cluster decides in it.
fn refuse_idle_founder(role: Role) -> Result<(), String> {
    if role == Role::Voter {
        return Ok(());
    }
    Err(
        "cannot bootstrap a cluster with a non-voting member; remove --role and include voter in --roles, or use \
         --join to join an existing cluster"
            .to_owned(),
    )
}

/// How the cluster of a member begins, if it has no log yet.
pub(crate) fn founding(identity: &Identity) -> Founding {
    match identity.origin() {
        Origin::Alone => Founding::Alone,
        Origin::Together(founders) => Founding::Together(founders),
        Origin::Joined => Founding::Joins,
    }
}

/// etcd: SHA-1 over the sorted URLs and the token; the first eight bytes.
fn derive_member_id(urls: &BTreeSet<&PeerUrl>, token: &str) -> u64 {
    let mut hash = Sha1::new();
    for url in urls {
        hash.update(url.as_str());
    }
    hash.update(token);
    first_eight(hash)
}

/// etcd: SHA-1 over the sorted member ids; the first eight bytes.
fn derive_cluster_id<'a>(sorted_members: impl Iterator<Item = &'a u64>) -> u64 {
    let mut hash = Sha1::new();
    for id in sorted_members {
        hash.update(id.to_be_bytes());
    }
    first_eight(hash)
}

fn first_eight(hash: Sha1) -> u64 {
    let digest = hash.finalize();
    let first = digest.first_chunk().expect("SHA-1 has twenty bytes");
    // 0 stands for none. It would take 2^64 clusters to see one.
    u64::from_be_bytes(*first).max(1)
}

#[cfg(test)]
mod tests;
