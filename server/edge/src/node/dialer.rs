//! Chooses an edge node's upstream.
//!
//! Each edge node has its own order of the members, by rendezvous hashing, so a fleet spreads evenly and the loss of a
//! member moves only its own edge nodes. The addresses of `--join` come last: advertised ones may lead nowhere.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_proto::succession::{Relation, identity};
use quorate_proto::v1::{EdgeHello, EdgeNode, UpstreamStatus};
use quorate_server_node::agent::Agent;
use tonic::Status;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::connection::{self, Login, Opened};
use super::directory::{Directory, distinct};
use super::link::Link;

/// An address that has not responded after this long is tried beside the next.
const HEAD_START: Duration = Duration::from_millis(250);
/// The members that a round tries first.
const MAX_CANDIDATES: usize = 8;
/// Maximum total size of the tickets in a hello, which must stay below the message size limit.
const MAX_TICKET_BYTES: usize = 6 << 20;

pub(super) struct Dialer {
    pub(super) link: Arc<Link>,
    pub(super) directory: Arc<Directory>,
    pub(super) login: Option<Login>,
    pub(super) secret: [u8; 16],
    pub(super) node: EdgeNode,
}

/// The cluster's last known status and catalog version; the default before the first connection.
#[derive(Default)]
pub(super) struct Known {
    pub(super) status: UpstreamStatus,
    pub(super) catalog_version: u64,
}

impl Dialer {
    /// The members' ids and URLs, in this edge node's order. `via` is the URL of the member that has sent the status.
    fn members(&self, status: &UpstreamStatus, via: &str) -> Vec<(u64, Vec<String>)> {
        let mut members = Vec::from_iter(&status.members);
        // Those that were down come last.
        members.sort_by_key(|one| {
            (
                one.state == 0,
                xxh3_64_with_seed(&one.id.to_le_bytes(), self.node.id),
            )
        });
        let all = members
            .into_iter()
            .map(|one| (one.id, self.directory.dialable(&one.client_urls, via)));
        all.filter(|(_, urls)| !urls.is_empty())
            .take(MAX_CANDIDATES)
            .collect()
    }

    /// The URLs of the first member, unless that is the upstream.
    pub(super) fn preferred(&self, status: &UpstreamStatus, via: &str) -> Vec<String> {
        let first = self.members(status, via).into_iter().next();
        first
            .filter(|(id, _)| *id != status.member_id)
            .unwrap_or_default()
            .1
    }

    /// The addresses of a round.
    pub(super) fn urls(&self, status: &UpstreamStatus, via: &str) -> Vec<String> {
        let members = self.members(status, via).into_iter();
        distinct(
            members
                .flat_map(|(_, urls)| urls)
                .chain(self.directory.urls()),
        )
    }

    /// The same without those that the upstream advertises. A load balancer's address stays.
    pub(super) fn alternatives(&self, status: &UpstreamStatus, via: &str) -> Vec<String> {
        let upstream = status.members.iter().find(|one| one.id == status.member_id);
        let mut urls = self.urls(status, via);
        urls.retain(|url| upstream.is_none_or(|one| !one.client_urls.contains(url)));
        urls
    }

    /// The first of these that accepts the edge node and is `suitable`, or else each one's error.
    pub(super) async fn first_of(
        &self,
        urls: Vec<String>,
        known: &Known,
        suitable: impl Fn(&UpstreamStatus) -> bool,
    ) -> Result<Opened, Vec<(String, Status)>> {
        let (mut urls, mut attempts, mut errors) =
            (urls.into_iter(), FuturesUnordered::new(), Vec::new());
        loop {
            attempts.extend(
                urls.next()
                    .map(|url| async { (self.open(&url, known).await, url) }),
            );
            match tokio::time::timeout(HEAD_START, attempts.next()).await {
                Ok(Some((Ok(opened), _))) if suitable(&opened.0.status) => return Ok(opened),
                Ok(Some((Err(status), url))) => errors.push((url, status)),
                Ok(None) => return Err(errors),
                Ok(Some(_)) | Err(_) => {}
            }
        }
    }

    async fn open(&self, url: &str, known: &Known) -> Result<Opened, Status> {
        let cluster_id = known.status.cluster_id;
        let host = Some(Agent::reported_host(url).await);
        let (tickets, mut bytes) = (self.link.tickets(), 0);
        let fitting = tickets.iter().take_while(|ticket| {
            bytes += ticket.len();
            bytes <= MAX_TICKET_BYTES
        });
        let hello = EdgeHello {
            secret: self.secret.to_vec(),
            catalog_version: known.catalog_version,
            // The oldest first, as they were added.
            tickets: fitting
                .collect::<Vec<_>>()
                .into_iter()
                .rev()
                .cloned()
                .collect(),
            node: Some(self.node.clone()),
            cluster_id,
            host,
        };
        let tls = self.link.tls.borrow().clone();
        let opened = connection::open(url, &tls, self.login.as_ref(), hello).await?;
        let cluster = identity(&opened.0.status);
        let relation = self.directory.relation(cluster);
        // Elsewhere it may run beside a working primary, which the scout finds out.
        if relation == Relation::Successor
            && self
                .directory
                .learned()
                .members
                .iter()
                .any(|one| one == url)
        {
            self.directory.follow(cluster, url);
        }
        relation.require_same()?;
        if cluster_id != 0 && cluster.cluster_id != cluster_id {
            // The directory has moved on, and this node is about to be replaced.
            Relation::Successor.require_same()?;
        }
        // The former upstream may have identified a client meanwhile, whose user this member would not know.
        let sent: HashSet<_> = tickets.iter().collect();
        if !self
            .link
            .tickets()
            .iter()
            .all(|ticket| sent.contains(ticket))
        {
            return Err(Status::unavailable(
                "a new client has arrived during the move",
            ));
        }
        Ok(opened)
    }
}
