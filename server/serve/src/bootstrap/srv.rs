//! The founders of a cluster by DNS: one SRV record for each, as with etcd.
//!
//! All must come to the same cluster, whomever they ask first. So what they are called in it at the beginning is their
//! address, as the record says it; each makes its own name known once it takes part.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use hickory_resolver::TokioResolver;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::RData;
use quorate_server_config::{InitialMember, PeerUrl, SrvDiscovery};
use quorate_server_data_dir::InitialCluster;

/// How long DNS may take for all that is asked.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);
/// After this long a question is asked again: UDP loses some.
const ASKED_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The cluster that the records name, for a member that the others reach at `own`.
///
/// # Errors
/// One sentence.
pub(super) async fn cluster(
    discovery: &SrvDiscovery,
    own: &[String],
    token: &str,
) -> Result<InitialCluster, String> {
    let members = lookup(discovery, own).await?;
    let own = find_own(&members, own).await?;
    let names: Vec<&str> = members.iter().map(PeerUrl::address).collect();
    tracing::info!(members = ?names, own = own.address(), "discovered the initial members from DNS SRV records");
    let founders: Vec<InitialMember> = members
        .iter()
        .map(|url| InitialMember {
            name: url.address().to_owned(),
            url: url.clone(),
        })
        .collect();
    InitialCluster::new(&founders, own.address(), token)
}

/// The members that the records name, with TLS if `own` has it.
pub(super) async fn lookup(
    discovery: &SrvDiscovery,
    own: &[String],
) -> Result<BTreeSet<PeerUrl>, String> {
    let tls = own.iter().any(|url| url.starts_with("https://"));
    let found = tokio::time::timeout(ANSWERS_WITHIN, members(discovery, tls)).await;
    found.map_err(|_| no_answer(discovery, &format!("within {ANSWERS_WITHIN:?}")))?
}

/// Where the records say that members listen for each other; at least one. With `tls`, the `-ssl` records come first,
/// and all members are taken to use TLS.
async fn members(discovery: &SrvDiscovery, tls: bool) -> Result<BTreeSet<PeerUrl>, String> {
    let resolver = resolver(discovery.server).map_err(|error| {
        format!("cannot read the system's DNS configuration: {error}; set a DNS server with --discovery-dns")
    })?;
    let mut questions = discovery.questions(tls).to_vec();
    if tls {
        questions.extend(discovery.questions(false));
    }
    for question in &questions {
        let answer = match resolver.srv_lookup(question.as_str()).await {
            Ok(answer) => answer,
            // Only a certain no: members that go on for a lost answer would found different clusters.
            Err(error) if error.is_no_records_found() => continue,
            Err(error) => return Err(no_answer(discovery, &format!("for {question}: {error}"))),
        };
        let records = answer.answers().iter();
        let records = records.filter_map(|record| match &record.data {
            RData::SRV(record) => Some((record.target.to_ascii(), record.port)),
            _ => None,
        });
        let members =
            read(records).map_err(|error| format!("invalid SRV record in {question}: {error}"))?;
        if !members.is_empty() {
            let with_scheme = |url: PeerUrl| if tls { url.with_tls() } else { url };
            return Ok(members.into_iter().map(with_scheme).collect());
        }
    }
    Err(format!(
        "no SRV records found for {}; add one per member, with its host name and peer port",
        questions.join(" or ")
    ))
}

fn no_answer(discovery: &SrvDiscovery, how: &str) -> String {
    let server = discovery.server.map_or_else(
        || "the system's DNS server".to_owned(),
        |server| format!("the DNS server {server}"),
    );
    format!("no response from {server} {how}; retry, or set another server with --discovery-dns")
}

/// What targets and ports of records say.
fn read(records: impl Iterator<Item = (String, u16)>) -> Result<BTreeSet<PeerUrl>, String> {
    // A lone dot stands for no such service.
    let records = records.filter(|(target, _)| target != ".");
    let urls = records.map(|(target, port)| {
        // Case means nothing in DNS, and may come back as it was asked for; but ids are derived from this.
        let host = target.trim_end_matches('.').to_ascii_lowercase();
        let address = format!("{host}:{port}");
        address
            .parse::<PeerUrl>()
            .map_err(|_| format!("'{address}' is not a valid peer address"))
    });
    urls.collect()
}

/// The one of them that is this member: by its URL, or else by where that leads.
async fn find_own<'a>(
    members: &'a BTreeSet<PeerUrl>,
    own: &[String],
) -> Result<&'a PeerUrl, String> {
    let mut same: Vec<&PeerUrl> = members
        .iter()
        .filter(|member| own.iter().any(|own| own == member.as_str()))
        .collect();
    if same.is_empty() {
        let places = join_all(own.iter().map(|url| places(url))).await;
        let places: BTreeSet<SocketAddr> = places.into_iter().flatten().collect();
        let theirs = join_all(members.iter().map(|member| self::places(member.as_str()))).await;
        let both = members.iter().zip(theirs);
        same = both
            .filter(|(_, theirs)| !places.is_disjoint(theirs))
            .map(|(member, _)| member)
            .collect();
    }
    let list = |urls: &[&PeerUrl]| {
        let addresses: Vec<&str> = urls.iter().map(|url| url.address()).collect();
        addresses.join(", ")
    };
    match same[..] {
        [own] => Ok(own),
        [] => Err(format!(
            "this member's peer URL ({}) matches none of the SRV records ({}); add a record for it, or set \
             --advertise-peer to one of them",
            own.join(", "),
            list(&members.iter().collect::<Vec<_>>())
        )),
        _ => Err(format!(
            "this member appears several times in the SRV records ({}); keep only one record",
            list(&same)
        )),
    }
}

/// The addresses behind a URL; none if nobody knows its name. The system is asked, as it is for connections.
async fn places(url: &str) -> BTreeSet<SocketAddr> {
    let address = quorate_server_base::address::bare(url);
    let found = tokio::time::timeout(ANSWERS_WITHIN, tokio::net::lookup_host(address)).await;
    match found {
        Ok(Ok(found)) => found.collect(),
        Ok(Err(_)) | Err(_) => BTreeSet::new(),
    }
}

fn resolver(server: Option<SocketAddr>) -> Result<TokioResolver, NetError> {
    quorate_server_base::resolver::build(server.as_slice(), |options| {
        options.timeout = ASKED_AGAIN_AFTER;
        options.attempts = ANSWERS_WITHIN.as_secs() as usize;
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(records: &[(&str, u16)]) -> Result<BTreeSet<PeerUrl>, String> {
        read(
            records
                .iter()
                .map(|(target, port)| ((*target).to_owned(), *port)),
        )
    }

    fn own(urls: &[&str]) -> Vec<String> {
        urls.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_record_is_where_a_member_listens() {
        let members = records(&[("B.x.org.", 2380), ("a.x.org.", 2381), ("b.x.org.", 2380)]);
        let members: Vec<String> = members.unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(members, ["http://a.x.org:2381", "http://b.x.org:2380"]);
        assert!(records(&[(".", 0)]).unwrap().is_empty());
        let wrong = records(&[("a.x.org.", 0)]).unwrap_err();
        assert!(wrong.contains("a.x.org:0"), "{wrong}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_server_is_not_waited_for_forever() {
        let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let server = silent.local_addr().unwrap();
        let discovery = SrvDiscovery {
            domain: "example.com".to_owned(),
            suffix: None,
            server: Some(server),
        };
        let told = cluster(&discovery, &own(&["http://127.0.0.1:1"]), "token").await;
        let told = told.unwrap_err();
        assert!(
            told.contains("no response from") && told.contains(&server.to_string()),
            "{told}"
        );
    }

    #[tokio::test]
    async fn a_member_finds_itself_by_its_url_or_its_address() {
        let members = records(&[("localhost.", 1), ("localhost.", 2), ("127.0.0.1.", 3)]).unwrap();
        for (url, found) in [
            ("http://localhost:2", "localhost:2"),
            ("http://127.0.0.1:1", "localhost:1"),
            ("http://127.0.0.1:3", "127.0.0.1:3"),
        ] {
            let own = find_own(&members, &own(&[url])).await.unwrap();
            assert_eq!(own.address(), found);
        }
    }

    #[tokio::test]
    async fn a_member_must_be_there_once() {
        let members = records(&[("localhost.", 1), ("127.0.0.1.", 2)]).unwrap();
        let stranger = find_own(&members, &own(&["http://127.0.0.1:9"])).await;
        let stranger = stranger.unwrap_err();
        assert!(
            stranger.contains("127.0.0.1:9") && stranger.contains("localhost:1"),
            "{stranger}"
        );
        let twice = own(&["http://localhost:1", "http://127.0.0.1:2"]);
        let twice = find_own(&members, &twice).await.unwrap_err();
        assert!(twice.contains("several times"), "{twice}");
    }
}
