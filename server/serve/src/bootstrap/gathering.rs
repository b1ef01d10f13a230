//! The founders of a cluster by a list that another cluster keeps.
//!
//! Whoever comes writes itself down under a token, and waits until as many are there as the token is for. The first
//! ones found the cluster, in order of arrival. The keys are those of etcd's own discovery, so either kind of cluster
//! can keep the list.
//!
//! Nothing on the list ever changes, and a member has its place by its addresses. So whenever it is interrupted, the
//! next start finds the same list, and goes on.

pub(super) mod v2;

use std::time::Duration;

use quorate::kv::{Compare, Op, Order, RangeOptions, SortBy, Txn};
use quorate::watch::WatchOptions;
use quorate::{Client, Error};
use quorate_server_config::{InitialMember, PeerUrl, TokenDiscovery};
use quorate_server_data_dir::{InitialCluster, derive_member_id};

/// Under which each token has its keys.
const REGISTRY: &str = "/_etcd/registry";
/// How long the cluster with the list may take for a call: it may be starting, too.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);
/// More voters than anybody has use for.
const MOST_FOUNDERS: usize = 99;

/// What the list says once it is complete.
#[derive(Debug, PartialEq, Eq)]
struct Gathered {
    /// Called by their addresses: two may have the same name, which each makes known later.
    founders: Vec<InitialMember>,
    /// What this member is called there. `None`: it came too late.
    own: Option<String>,
}

/// What a member may be.
pub(super) enum Place {
    /// One of those that found this cluster.
    Founder(InitialCluster),
    /// One too many; these have founded it.
    Surplus(Vec<PeerUrl>),
}

/// Writes down a member that the others reach at `own`, and waits until enough are there.
///
/// # Errors
/// One sentence.
pub(super) async fn gather(
    discovery: &TokenDiscovery,
    name: &str,
    own: &[String],
) -> Result<Place, String> {
    super::joining::refuse_local(&discovery.endpoints, own)?;
    check_name(name, "--discovery-token")?;
    let client = discovery
        .client()
        .client_name("quorate-bootstrap")
        .ignore_security_variables()
        .request_timeout(ANSWERS_WITHIN)
        .build()
        .map_err(|error| format!("invalid 'discovery-endpoints' or their options: {error}"))?;
    let gathered = wait(&client, &discovery.token, name, own).await;
    client.close().await;
    let token = &discovery.token;
    let told = |error: String| format!("discovery with token '{token}' failed: {error}");
    gathered.and_then(|all| all.place(token)).map_err(told)
}

/// A name must fit into the line of [`line`].
fn check_name(name: &str, flag: &str) -> Result<(), String> {
    if name.contains(['=', ',']) {
        return Err(format!(
            "member name '{name}' cannot be used with {flag}; choose a --name without '=' or ','"
        ));
    }
    Ok(())
}

impl Gathered {
    fn place(self, token: &str) -> Result<Place, String> {
        let Some(own) = self.own else {
            let urls = self.founders.into_iter().map(|founder| founder.url);
            return Ok(Place::Surplus(urls.collect()));
        };
        InitialCluster::new(&self.founders, &own, token).map(Place::Founder)
    }
}

async fn wait(
    client: &Client,
    token: &str,
    name: &str,
    own: &[String],
) -> Result<Gathered, String> {
    let told = |error: Error| error.to_string();
    let size_key = format!("{REGISTRY}/{token}/_config/size");
    let size = client.get(size_key.clone()).await.map_err(told)?;
    let size = size.ok_or_else(|| {
        format!(
            "the cluster size is not set; for three members, run 'quorate put {size_key} 3' against the \
             discovery service"
        )
    })?;
    let size = read_size(&size.value)?;

    let prefix = format!("{REGISTRY}/{token}/members/");
    let own_key = format!("{prefix}{:x}", member_id(own, token)?);
    // Whoever comes back keeps its place.
    let written = Txn::new()
        .when([Compare::missing(own_key.clone())])
        .then([Op::put(own_key.clone(), line(name, own))]);
    client.txn(written).await.map_err(told)?;
    loop {
        let range = RangeOptions::prefix(prefix.clone());
        let range = range.sort(SortBy::CreateRevision, Order::Ascending);
        let list = client.range(range).await.map_err(told)?;
        let entries = list.kvs.iter().map(|kv| (&kv.key[..], &kv.value[..]));
        let entries: Vec<(&[u8], &[u8])> = entries.collect();
        if let Some(gathered) = decide(&entries, size, own_key.as_bytes())? {
            return Ok(gathered);
        }
        tracing::info!(
            there = entries.len(),
            size,
            "waiting for the other members to register with the discovery service"
        );
        let options = WatchOptions::new()
            .prefix()
            .start_revision(list.revision + 1);
        let mut changes = client.start_watch(prefix.clone(), options).map_err(told)?;
        if let Some(Err(error)) = changes.next().await
            // What happened meanwhile may be history already: the list has it.
            && changes.compacted().is_none()
        {
            return Err(told(error));
        }
    }
}

/// Who founds the cluster, by the keys and values of the list in order of arrival; `None` while some are missing.
fn decide(
    entries: &[(&[u8], &[u8])],
    size: usize,
    own_key: &[u8],
) -> Result<Option<Gathered>, String> {
    let Some(first) = entries.get(..size) else {
        return Ok(None);
    };
    let mut founders = Vec::new();
    let mut own = None;
    for (key, value) in first {
        let urls = read_line(value)?;
        let called = urls[0].address().to_owned();
        founders.extend(urls.into_iter().map(|url| InitialMember {
            name: called.clone(),
            url,
        }));
        if *key == own_key {
            own = Some(called);
        }
    }
    Ok(Some(Gathered { founders, own }))
}

fn read_size(value: &[u8]) -> Result<usize, String> {
    let text = String::from_utf8_lossy(value);
    let size = text.trim().parse::<usize>().ok();
    size.filter(|size| (1..=MOST_FOUNDERS).contains(size))
        .ok_or_else(|| {
            format!("invalid cluster size '{text}': expected a number from 1 to {MOST_FOUNDERS}")
        })
}

fn member_id(own: &[String], token: &str) -> Result<u64, String> {
    let urls = own.iter().map(|url| url.parse::<PeerUrl>());
    let urls = urls.collect::<Result<Vec<_>, _>>()?;
    Ok(derive_member_id(&urls.iter().collect(), token))
}

/// A member as etcd writes it down: its name and a URL, once for each URL it has.
fn line(name: &str, own: &[String]) -> String {
    let pairs: Vec<String> = own.iter().map(|url| format!("{name}={url}")).collect();
    pairs.join(",")
}

/// The URLs in such a line; at least one.
fn read_line(value: &[u8]) -> Result<Vec<PeerUrl>, String> {
    let text = String::from_utf8_lossy(value);
    let members = text.trim().split(',').map(|pair| {
        let member = pair.parse::<InitialMember>();
        member.map(|member| member.url)
    });
    let urls: Result<Vec<PeerUrl>, String> = members.collect();
    urls.map_err(|error| format!("invalid member entry '{text}': {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: (&[u8], &[u8]) = (b"m/a", b"one=http://h:1,one=http://h:2");
    const B: (&[u8], &[u8]) = (b"m/b", b"one=http://h:3");
    const C: (&[u8], &[u8]) = (b"m/c", b"two=http://h:4");

    #[test]
    fn the_first_ones_found_the_cluster() {
        assert_eq!(decide(&[A], 2, b"m/a"), Ok(None));
        let of = |own: &[u8]| decide(&[A, B, C], 2, own).unwrap().unwrap();
        let urls = |gathered: &Gathered| {
            let urls = gathered.founders.iter();
            urls.map(|founder| founder.url.address().to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(urls(&of(b"m/a")), ["h:1", "h:2", "h:3"]);
        assert_eq!(of(b"m/a").own.as_deref(), Some("h:1"));
        assert_eq!(of(b"m/b").own.as_deref(), Some("h:3"));
        assert_eq!(of(b"m/c").own, None);
    }

    #[test]
    fn members_with_one_name_stay_two_and_agree() {
        let cluster = |own: &[u8]| {
            let gathered = decide(&[A, B], 2, own).unwrap().unwrap();
            InitialCluster::new(&gathered.founders, &gathered.own.unwrap(), "t").unwrap()
        };
        let (a, b) = (cluster(b"m/a"), cluster(b"m/b"));
        assert_eq!(a.members.len(), 2);
        assert_eq!((a.cluster_id, &a.members), (b.cluster_id, &b.members));
        assert_ne!(a.member_id, b.member_id);
    }

    #[test]
    fn what_is_written_is_read() {
        let own = ["http://h:1".to_owned(), "http://h:2".to_owned()];
        assert_eq!(line("one", &own).as_bytes(), A.1);
        let read = read_line(A.1).unwrap();
        assert_eq!(read.iter().map(PeerUrl::as_str).collect::<Vec<_>>(), own);
        assert!(read_line(b"").is_err());
        assert!(read_line(b"one").unwrap_err().contains("'one'"));
    }

    #[test]
    fn a_size_is_a_number_of_members() {
        assert_eq!(read_size(b"3\n"), Ok(3));
        for wrong in ["", "0", "-1", "three", "100"] {
            assert!(read_size(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }
}
