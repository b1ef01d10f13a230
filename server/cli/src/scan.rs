//! Reads a key or a prefix in pages, all at one revision.

use quorate::kv::{KeyValue, RangeOptions};
use quorate_server_base::failure::Failure;

use super::Context;

/// Keys in one response, when values are left out.
const PAGE: u32 = 10_000;

/// A read in progress.
#[derive(Default)]
pub(super) struct Scan {
    /// Where the next page starts; `None` at the end.
    next: Option<RangeOptions>,
    /// 0 until the first page has fixed it, unless the caller chose one.
    pub(super) revision: i64,
    /// The number of keys that are still to be read. Before the first page, the caller's limit.
    pub(super) remaining: Option<u64>,
    pub(super) stale: bool,
    pub(super) keys_only: bool,
}

impl Scan {
    pub(super) fn new(range: RangeOptions) -> Self {
        Self {
            next: Some(range),
            ..Self::default()
        }
    }

    /// The next page, or `None` after the last. The server may cut a page short of its limit.
    pub(super) async fn next(
        &mut self,
        context: &Context,
    ) -> Result<Option<Vec<KeyValue>>, Failure> {
        let Some(mut options) = self.next.take() else {
            return Ok(None);
        };
        let remaining = self.remaining.map(u32::try_from);
        let mut limit = remaining.map(|count| count.unwrap_or(u32::MAX));
        if self.keys_only {
            options = options.keys_only();
            limit = Some(limit.map_or(PAGE, |limit| limit.min(PAGE)));
        }
        if self.stale {
            options = options.serializable();
        }
        let options = options.revision(self.revision).limit(limit.unwrap_or(0));
        let page = context.call(context.client.range(options)).await?;
        if self.revision <= 0 {
            self.revision = page.revision;
        }
        // Later pages have no end of their own: the first page's count marks the end of the prefix.
        let available = page.count.min(self.remaining.unwrap_or(u64::MAX));
        let remaining = available.saturating_sub(page.kvs.len() as u64);
        self.remaining = Some(remaining);
        let last = page.kvs.last().filter(|_| page.more && remaining > 0);
        self.next = last.map(|last| RangeOptions::from([&last.key[..], b"\0"].concat()));
        Ok(Some(page.kvs))
    }
}
