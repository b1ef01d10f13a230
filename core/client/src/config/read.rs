//! Reads all keys of a configuration at one revision, in pages.

use quorate_types::{Error, ErrorCode};

use crate::Client;
use crate::engine::config::check_size;
use crate::kv::{RangeOptions, RangeResult, prefix_end};

/// Few enough that a page of the largest values fits into one response.
const PAGE_KEYS: u32 = 128;

/// The prefix of a configuration's keys. It ends with `/`, so that `app` does not include `app2`.
pub fn directory(prefix: &str) -> Result<String, Error> {
    if prefix.is_empty() {
        return Err(Error::invalid(
            "the configuration's prefix is empty; give one such as \"shop/config\"",
        ));
    }
    Ok(format!("{}/", prefix.strip_suffix('/').unwrap_or(prefix)))
}

/// The keys under a [`directory`] at `revision`, or now if that is 0. The result has the revision that was read. Fails
/// beyond `size_factor` times the maximum size of a configuration.
pub async fn read_prefix(
    client: &Client,
    directory: &str,
    revision: i64,
    size_factor: usize,
) -> Result<RangeResult, Error> {
    let page =
        |options: RangeOptions, revision| client.range(options.limit(PAGE_KEYS).revision(revision));
    let size = |page: &RangeResult| -> usize {
        let sizes = page.kvs.iter().map(|kv| kv.key.len() + kv.value.len());
        sizes.map(|size| size.saturating_sub(directory.len())).sum()
    };
    let mut all = page(RangeOptions::prefix(directory), revision).await?;
    let replaced = client.inner.calls.servers().cluster_replaced();
    if revision != 0 {
        all.revision = revision;
    }
    let keys = usize::try_from(all.count).unwrap_or(usize::MAX);
    let mut bytes = size(&all);
    loop {
        check_size(keys, bytes, size_factor)?;
        let Some(last) = all.kvs.last().filter(|_| all.more) else {
            return Ok(all);
        };
        let rest = RangeOptions::between(
            [&last.key[..], b"\0"].concat(),
            prefix_end(directory.as_bytes()),
        );
        let next = page(rest, all.revision).await?;
        if replaced.is_cancelled() {
            let message = "the cluster was restored or replaced during the read";
            return Err(Error::new(ErrorCode::OutOfRange, message));
        }
        bytes += size(&next);
        all.more = next.more;
        all.kvs.extend(next.kvs);
    }
}
