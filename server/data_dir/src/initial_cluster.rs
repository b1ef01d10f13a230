//! The members of a new cluster, and their ids, which each of them derives from the same flags as etcd does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::v1::{IdentifyRequest, IdentifyResponse};
use quorate_raft::Member;
use quorate_server_base::{peer_client, voters};
use quorate_server_config::{Config, InitialMember, PeerUrl};
use sha1::{Digest, Sha1};

use super::Identity;

/// How long the others may take to say whether they know this member already. They may all be starting.
const ASKED_WITHIN: Duration = Duration::from_secs(1);

/// A cluster to be founded, and which of its members this one is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCluster {
    pub cluster_id: u64,
    pub member_id: u64,
    /// All of them, by id.
    pub members: BTreeMap<u64, Member>,
}

impl InitialCluster {
    /// What the flags say; `None` if they name no other members. The error is one sentence.
    pub fn of(config: &Config) -> Result<Option<Self>, String> {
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
    pub fn new(founders: &[InitialMember], name: &str, token: &str) -> Result<Self, String> {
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

    /// The identity of this member in a restored cluster. The cluster that the snapshot is from may still run.
    ///
    /// # Errors
    /// One sentence.
    pub async fn restored(&self) -> Result<Identity, String> {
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

    pub fn identity(&self) -> Identity {
        if let Some(advice) = voters::advice(self.members.len()) {
            tracing::warn!("{advice}");
        }
        Identity::founder(self.cluster_id, self.member_id, &self.members)
    }

    /// What the other listed members that are running know, by their URL.
    pub async fn ask_others(&self) -> Vec<(&str, IdentifyResponse)> {
        let others = self.members.iter().filter(|(id, _)| **id != self.member_id);
        let asked = others.map(|(_, other)| async move {
            let url = other.peer_urls.first()?.as_str();
            let asked = peer_client::identify(url, IdentifyRequest::default());
            Some((
                url,
                tokio::time::timeout(ASKED_WITHIN, asked).await.ok()?.ok()?,
            ))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Whether another member of this cluster knows that this one has run: it publishes its client URLs then.
    pub fn has_started(&self, known: &IdentifyResponse) -> bool {
        let mut members = known.members.iter();
        known.cluster_id == self.cluster_id
            && members.any(|member| member.id == self.member_id && !member.client_urls.is_empty())
    }
}

/// etcd: SHA-1 over the sorted URLs and the token; the first eight bytes.
pub fn derive_member_id(urls: &BTreeSet<&PeerUrl>, token: &str) -> u64 {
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
