//! An edge node's record of which cluster it belongs to, and of the addresses of that cluster and its standbys. It
//! outlasts a change of cluster.

use std::collections::HashSet;

use parking_lot::Mutex;
use quorate_proto::succession::{Relation, identity};
use quorate_proto::v1::{ClusterIdentity, UpstreamStatus};
use quorate_server_base::address;
use quorate_server_catalog::installation::usable_addresses;
use tokio::sync::watch;

const MAX_MEMBER_URLS: usize = 32;
const MAX_STANDBYS: usize = 16;

/// The addresses that the operator has given, in `--join` or in the join token.
#[derive(Clone, Default)]
pub struct Seeds {
    pub urls: Vec<String>,
    /// The pin of the CA in the join token.
    pub pin: Option<Vec<u8>>,
}

/// The cluster's identity and addresses as learned from its members. `--state-file` stores them.
#[derive(Clone, Default, PartialEq)]
pub struct Learned {
    /// The cluster's identity, with the highest epoch so far.
    pub cluster: ClusterIdentity,
    /// The epoch of the last *rival*: a cluster that was seen as a primary while this one worked. It may be a clone
    /// or a drill.
    pub rival_epoch: u64,
    pub members: Vec<String>,
    /// The URLs of each standby cluster.
    pub standbys: Vec<Vec<String>>,
}

/// The results of the scout's last round.
#[derive(Clone, Default)]
pub struct Findings {
    /// Why the cluster is known to be gone, rather than unreachable.
    pub gone: Option<String>,
    /// Whether no seed leads to the cluster.
    pub are_seeds_stale: bool,
}

pub struct Directory {
    pub seeds: Mutex<Seeds>,
    pub findings: Mutex<Findings>,
    /// The edge node's own client URLs.
    own: Vec<String>,
    pub(super) is_stored: bool,
    learned: watch::Sender<Learned>,
    /// How many successors it has followed.
    followed: watch::Sender<u64>,
}

impl Directory {
    /// `stored` is `None` without a state file.
    pub fn new(seeds: Seeds, own: Vec<String>, stored: Option<Learned>) -> Self {
        Self {
            seeds: Mutex::new(seeds),
            findings: Mutex::default(),
            own,
            is_stored: stored.is_some(),
            learned: watch::Sender::new(stored.unwrap_or_default()),
            followed: watch::Sender::default(),
        }
    }

    pub fn learned(&self) -> Learned {
        self.learned.borrow().clone()
    }

    pub fn changes(&self) -> watch::Receiver<Learned> {
        self.learned.subscribe()
    }

    pub fn relation(&self, other: ClusterIdentity) -> Relation {
        Relation::of(self.learned.borrow().cluster, other)
    }

    /// The members' URLs and then the seeds, each in a random order.
    pub fn urls(&self) -> Vec<String> {
        let mut lists = [self.learned().members, self.seed_urls()];
        lists.iter_mut().for_each(|list| fastrand::shuffle(list));
        distinct(lists.concat())
    }

    pub(super) fn seed_urls(&self) -> Vec<String> {
        self.seeds.lock().urls.clone()
    }

    /// Filters a server's advertised URLs, received from `via`, down to those that can reach it from this host.
    pub(super) fn dialable(&self, advertised: &[String], via: &str) -> Vec<String> {
        // Credentials that were meant for TLS are never sent without it.
        let needs_tls = self
            .seeds
            .lock()
            .urls
            .iter()
            .any(|seed| address::is_tls(seed));
        let urls = advertised.iter().filter(|url| {
            (address::is_tls(url) || !needs_tls)
                && (address::is_local(via) || !address::is_local(url))
                && !self.own.iter().any(|own| address::same(own, url))
        });
        usable_addresses(urls.cloned().collect())
    }

    /// Takes a status of the upstream at `via`.
    pub(super) fn learn(&self, status: &UpstreamStatus, via: &str) {
        let (old, mut cluster) = (self.learned(), identity(status));
        match self.relation(cluster) {
            Relation::Same => cluster.epoch = cluster.epoch.max(old.cluster.epoch),
            // An empty cluster joins its source's installation when a mirror attaches.
            Relation::Unrelated if cluster.cluster_id == old.cluster.cluster_id => {}
            Relation::Successor => return self.follow(cluster, via),
            Relation::Inactive | Relation::Unrelated => return,
        }
        let members = status
            .members
            .iter()
            .flat_map(|one| self.dialable(&one.client_urls, via));
        let standbys = status
            .standbys
            .iter()
            .map(|one| self.dialable(&one.addresses, via));
        // Only a primary's list is complete.
        let earlier = old.standbys.iter().filter(|_| status.epoch == 0).cloned();
        let mut standbys = distinct(standbys.chain(earlier).filter(|urls| !urls.is_empty()));
        standbys.truncate(MAX_STANDBYS);
        let new = Learned {
            cluster,
            rival_epoch: old.rival_epoch,
            members: members.take(MAX_MEMBER_URLS).collect(),
            standbys,
        };
        self.findings.lock().gone = None;
        if new != old {
            self.learned.send_replace(new);
        }
    }

    /// Makes the successor at `url` the edge node's cluster.
    pub(super) fn follow(&self, cluster: ClusterIdentity, url: &str) {
        tracing::warn!(
            url,
            cluster = format_args!("{:016x}", cluster.cluster_id),
            "the cluster was restored or replaced; joining its successor"
        );
        self.learned.send_modify(|learned| {
            let standby = learned
                .standbys
                .iter()
                .find(|urls| urls.iter().any(|one| one == url));
            let others = standby
                .unwrap_or(&learned.members)
                .iter()
                .take(MAX_MEMBER_URLS - 1);
            learned.members = distinct([url.to_owned()].into_iter().chain(others.cloned()));
            learned.cluster = cluster;
        });
        self.followed.send_modify(|count| *count += 1);
    }

    pub(super) fn note_rival(&self, cluster: ClusterIdentity, url: &str) {
        tracing::warn!(
            url,
            "another cluster has become a primary while this edge node's own works; on the old primary, run 'quorate \
             standby demote' to move there, or 'quorate standby forget {:x}' to stay",
            cluster.cluster_id
        );
        self.learned
            .send_modify(|learned| learned.rival_epoch = cluster.epoch);
    }

    /// Forgets the former installation: the operator has given the edge node a token of the cluster at `url`.
    pub fn start_over(&self, cluster: ClusterIdentity, url: &str) {
        self.learned.send_replace(Learned {
            cluster,
            members: vec![url.to_owned()],
            ..Learned::default()
        });
    }

    /// Resolves when a successor is followed after this call.
    pub fn superseded(&self) -> impl Future<Output = ()> + use<> {
        let mut followed = self.followed.subscribe();
        async move { drop(followed.changed().await) }
    }

    /// Whether the edge node outlasts a rejection: a recovery may be unfinished, and a restart could lose its way.
    pub fn is_patient(&self) -> bool {
        *self.followed.borrow() > 0 || !self.learned.borrow().standbys.is_empty()
    }

    /// Whether the edge node would reject an unrelated cluster after a restart too. With a token, that decides.
    pub(super) fn is_bound(&self) -> bool {
        self.is_stored
            && self.learned.borrow().cluster.installation_id != 0
            && self.seeds.lock().pin.is_none()
    }
}

/// Keeps the first of equal items.
pub(super) fn distinct<T: Clone + Eq + std::hash::Hash>(
    all: impl IntoIterator<Item = T>,
) -> Vec<T> {
    let mut seen = HashSet::new();
    all.into_iter()
        .filter(|one| seen.insert(one.clone()))
        .collect()
}
