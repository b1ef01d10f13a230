//! The settings of a service and its clusters. On disk, as JSON.

use std::collections::BTreeMap;

use quorate_proto::v1::{self, probe};
use quorate_types::{Error, ErrorCode};
use serde::{Deserialize, Serialize};

use crate::instance::Metadata;
use crate::invalid;

const MAX_BYTES: usize = 64 << 10;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    pub protect_threshold: f64,
    pub metadata: Metadata,
    /// Only reported: a service can have instances of both kinds.
    pub ephemeral: bool,
    pub clusters: BTreeMap<String, Cluster>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Cluster {
    pub checker: Checker,
    pub check_port: u16,
    pub uses_instance_port: bool,
    pub metadata: Metadata,
}

/// How a cluster's persistent instances are probed: Nacos's `healthChecker`.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "UPPERCASE")]
pub enum Checker {
    Tcp,
    Http {
        #[serde(default)]
        path: String,
        #[serde(default)]
        headers: String,
    },
    None,
    #[serde(other)]
    Other,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            checker: Checker::Tcp,
            check_port: 80,
            uses_instance_port: true,
            metadata: Metadata::new(),
        }
    }
}

impl Cluster {
    /// # Errors
    /// `Unimplemented` for a check that the servers cannot make.
    pub fn probe(&self) -> Result<Option<v1::Probe>, Error> {
        let kind = match (&self.checker, self.uses_instance_port) {
            (Checker::None, _) => return Ok(None),
            (Checker::Tcp, true) => probe::Kind::Tcp(true),
            (Checker::Http { path, headers }, true) if headers.is_empty() => {
                probe::Kind::HttpPath(format!("/{}", path.trim_start_matches('/')))
            }
            _ => {
                let why = "Quorate probes only the instance's own port, by TCP or by HTTP without headers; use such a healthChecker, or NONE";
                return Err(Error::new(ErrorCode::Unimplemented, why));
            }
        };
        Ok(Some(v1::Probe {
            kind: Some(kind),
            interval_ms: 5_000,
            timeout_ms: 2_000,
            rise: 1,
            fall: 3,
        }))
    }
}

impl Settings {
    pub fn read(json: &str) -> Option<Self> {
        serde_json::from_str(json).ok()
    }

    pub fn json(&self) -> Result<String, Error> {
        let json = serde_json::to_string(self)
            .ok()
            .filter(|json| json.len() <= MAX_BYTES);
        json.ok_or_else(|| {
            invalid(format!(
                "a service's settings have at most {} KiB; shorten the metadata",
                MAX_BYTES >> 10
            ))
        })
    }

    pub fn cluster(&self, name: &str) -> Cluster {
        self.clusters.get(name).cloned().unwrap_or_default()
    }

    /// Whether so few instances are healthy that consumers get all as healthy.
    pub fn protects(&self, healthy: usize, all: usize) -> bool {
        all > 0 && healthy as f64 / all as f64 <= self.protect_threshold.max(0.0)
    }
}
