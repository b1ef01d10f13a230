//! The values of a group's keys. Readers ignore fields that they do not know.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The kind of a group's set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Set {
    /// `None` for a set of names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
}

/// A worker's claim on partitions. Its plan repeats this for the time when the worker is away.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// The worker's share, relative to the others.
    pub weight: u16,
    /// The seconds for which its partitions wait for its return.
    pub grace_s: u32,
}

/// A live worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Worker {
    /// Tells this call of `run` from others with the same stable name.
    pub run: String,
    /// The name of its host.
    pub host: String,
    /// The worker's process id.
    pub pid: u32,
    /// The worker's weight and grace period.
    #[serde(flatten)]
    pub terms: Terms,
    /// Whether it is handing all partitions over.
    pub leaving: bool,
    /// The partitions whose work is slow to end.
    pub slow: Vec<String>,
    /// The latest error of each partition whose work has failed, and has not run for a minute since.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub errors: BTreeMap<String, String>,
}

/// The partitions that are assigned to one worker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The worker's weight and grace period.
    pub terms: Terms,
    /// In the order in which the worker has gained them.
    pub partitions: Vec<String>,
}

impl Plan {
    /// A line of JSON, and a line for each partition.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut value = encode(&self.terms);
        for partition in &self.partitions {
            value.push(b'\n');
            value.extend(partition.bytes());
        }
        value
    }

    /// The inverse of [`Plan::encode`].
    #[must_use]
    pub fn decode(value: &[u8]) -> Self {
        let text = String::from_utf8_lossy(value);
        let mut lines = text.split('\n');
        Self {
            terms: decode(lines.next().unwrap_or_default().as_bytes()),
            partitions: lines.map(str::to_owned).collect(),
        }
    }
}

/// A record as JSON.
pub fn encode(record: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(record).unwrap_or_default()
}

/// A record from JSON. A damaged one is the default, so that it cannot stop the group.
#[must_use]
pub fn decode<T: DeserializeOwned + Default>(value: &[u8]) -> T {
    serde_json::from_slice(value).unwrap_or_default()
}
