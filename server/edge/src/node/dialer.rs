//! Chooses an edge node's upstream.
//!
//! Each edge node has its own order of the members, by rendezvous hashing, so a fleet spreads evenly and the loss of a
//! member moves only its own edge nodes. The addresses of `--join` come last: advertised ones may lead nowhere.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_proto::v1::{EdgeHello, EdgeNode, UpstreamStatus};
use quorate_server_base::address;
use tonic::Status;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::connection::{self, Login, Opened};
use super::link::Link;

/// An address that has not responded after this long is tried beside the next.
const HEAD_START: Duration = Duration::from_millis(250);
/// The members whose addresses one round tries.
const MAX_CANDIDATES: usize = 8;
/// In a hello, which must stay below the largest message.
const MAX_TICKET_BYTES: usize = 6 << 20;

pub(super) struct Dialer {
    pub(super) link: Arc<Link>,
    pub(super) seeds: Vec<String>,
    pub(super) login: Option<Login>,
    pub(super) secret: [u8; 16],
    pub(super) node: EdgeNode,
}

/// What the edge node knows of its cluster; the default before its first connection.
#[derive(Default)]
pub(super) struct Known {
    pub(super) status: UpstreamStatus,
    pub(super) catalog_version: u64,
}

impl Dialer {
    /// The members' ids and URLs, in this edge node's order.
    pub(super) fn members(&self, status: &UpstreamStatus) -> Vec<(u64, String)> {
        let mut members = Vec::from_iter(&status.members);
        // Those that were down come last.
        members.sort_by_key(|one| {
            (
                one.state == 0,
                xxh3_64_with_seed(&one.id.to_le_bytes(), self.node.id),
            )
        });
        // Credentials that were meant for TLS are never sent without it.
        let needs_tls = self.seeds.iter().any(|seed| address::is_tls(seed));
        let usable = members.into_iter().filter_map(|one| {
            let mut urls = one.client_urls.iter();
            let url = urls.rfind(|url| {
                !address::is_unix(url)
                    && !address::is_wildcard(url)
                    && (address::is_tls(url) || !needs_tls)
            })?;
            Some((one.id, url.clone()))
        });
        usable.take(MAX_CANDIDATES).collect()
    }

    /// The addresses of a round.
    pub(super) fn urls(&self, status: &UpstreamStatus) -> Vec<String> {
        let mut seeds = self.seeds.clone();
        fastrand::shuffle(&mut seeds);
        let (members, mut seen) = (self.members(status).into_iter(), HashSet::new());
        let all = members.map(|(_, url)| url).chain(seeds);
        all.filter(|url| seen.insert(url.clone())).collect()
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
        };
        let tls = self.link.tls.borrow().clone();
        let opened = connection::open(url, &tls, self.login.as_ref(), hello).await?;
        if cluster_id != 0 && opened.0.status.cluster_id != cluster_id {
            return Err(Status::aborted(
                "it belongs to another cluster than the one that this edge node has joined",
            ));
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
