//! Matches the address that a member connects from with the names in its certificate, as etcd does.

use std::net::IpAddr;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::RData;
use quorate_server_base::certificate::Certificate;

/// DNS names of one certificate that are resolved.
const MAX_LOOKUPS: usize = 32;

/// Whether the certificate has the address, or a name that leads to it. One without any host passes.
pub(super) async fn matches(certificate: &Certificate, source: IpAddr) -> bool {
    let (names, addresses) = (&certificate.dns_names, &certificate.addresses);
    if addresses.contains(&source) || names.is_empty() {
        return addresses.contains(&source) || addresses.is_empty();
    }
    let exact = names.iter().filter(|name| !name.starts_with("*."));
    let mut lookups = FuturesUnordered::new();
    for name in exact.take(MAX_LOOKUPS) {
        lookups.push(resolves_to(name, source).boxed());
    }
    lookups.push(is_named(source, names).boxed());
    while let Some(found) = lookups.next().await {
        if found {
            return true;
        }
    }
    false
}

async fn resolves_to(name: &str, source: IpAddr) -> bool {
    let found = tokio::net::lookup_host((name, 0)).await;
    found.is_ok_and(|mut found| found.any(|address| address.ip().to_canonical() == source))
}

/// Whether a PTR record of the address is one of the names, or is below a wildcard among them.
async fn is_named(source: IpAddr, names: &[String]) -> bool {
    let Ok(resolver) = TokioResolver::builder_tokio().and_then(|builder| builder.build()) else {
        return false;
    };
    let Ok(found) = resolver.reverse_lookup(source).await else {
        return false;
    };
    found.answers().iter().any(|record| match &record.data {
        RData::PTR(target) => covers(names, &target.0.to_ascii()),
        _ => false,
    })
}

fn covers(names: &[String], host: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    names.iter().any(|name| match name.strip_prefix("*.") {
        Some(domain) => host
            .strip_suffix(domain)
            .is_some_and(|rest| rest.ends_with('.')),
        None => *name == host,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_covers_only_whole_labels() {
        let names = ["*.db.test".to_owned(), "one.test".to_owned()];
        for (host, expected) in [
            ("A.db.test.", true),
            ("one.test.", true),
            ("adb.test.", false),
            ("db.test.", false),
            ("a.one.test.", false),
        ] {
            assert_eq!(covers(&names, host), expected, "{host}");
        }
    }
}
