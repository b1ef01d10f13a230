//! An item as it is stored: one line of JSON, followed by its value.

use std::ops::Not;

use bytes::Bytes;
use quorate_proto::v1::QueueItem;
use serde::{Deserialize, Serialize};

use crate::layout::{name_of, priority_of};

/// A longer first line is no header. An error has at most 1 KiB before escaping.
const MAX_HEADER_BYTES: usize = 16 << 10;

/// An item.
#[derive(Clone, Debug)]
pub struct Record {
    pub(crate) id: Vec<u8>,
    pub(crate) header: Header,
    pub(crate) value: Bytes,
}

/// A fencing token and a lease. After a restore, another claim can have the same token.
pub(crate) type Claim = (i64, i64);

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Header {
    pub(crate) deliveries: u32,
    /// Why the last delivery has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// The time of the put.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) put: Option<u64>,
    /// The end of its delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) due: Option<u64>,
    /// The time at which it became ready or was claimed, unless that is the time of the put.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since: Option<u64>,
    /// The item's last claim, until that claim's consumer has finished it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) claim: Option<Claim>,
    /// Whether that consumer works on other items too.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) shared: bool,
    /// The deliveries that have ended with their consumer's lease.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) deaths: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<String>,
    /// Whether its owner is the lease of a delay of release 0.5.0.
    #[serde(default, skip_serializing)]
    pub(crate) delayed: bool,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

impl Record {
    /// A stored value without a valid first line counts as the item's value.
    #[must_use]
    pub fn decode(id: &[u8], stored: &Bytes) -> Self {
        let end = (stored.iter().take(MAX_HEADER_BYTES)).position(|&byte| byte == b'\n');
        let decoded = end.and_then(|end| {
            let header = serde_json::from_slice(&stored[..end]).ok()?;
            Some((header, stored.slice(end + 1..)))
        });
        let (header, value) = decoded.unwrap_or_else(|| (Header::default(), stored.clone()));
        let id = id.to_vec();
        Self { id, header, value }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut stored = Vec::with_capacity(self.value.len() + 128);
        // Writing to a vector cannot fail.
        let _ = serde_json::to_writer(&mut stored, &self.header);
        stored.push(b'\n');
        stored.extend_from_slice(&self.value);
        stored
    }

    /// The item as clients see it at this time.
    #[must_use]
    pub fn into_item(self, now_ms: u64) -> QueueItem {
        let Self { id, header, value } = self;
        QueueItem {
            name: name_of(&id),
            priority: priority_of(&id),
            id: String::from_utf8_lossy(&id).into_owned(),
            value,
            deliveries: header.deliveries,
            last_error: header.error,
            traceparent: header.trace,
            age_ms: header.put.map(|put| now_ms.saturating_sub(put)),
            due_in_ms: header.due.map(|due| due.saturating_sub(now_ms)),
            holder: None,
        }
    }
}
