//! `--state-file`: the installation and the addresses that an edge node has learned, for its next start. It has no secret.

use std::path::PathBuf;

use quorate_proto::v1::ClusterIdentity;
use quorate_server_base::authority::files;
use quorate_server_base::failure::{Failure, usage};
use quorate_server_edge::node::Learned;
use quorate_types::input;
use serde::{Deserialize, Serialize};

const FORMAT: u32 = 1;
const MAX_BYTES: usize = 1 << 20;

#[derive(Clone)]
pub(super) struct StateFile {
    pub(super) path: PathBuf,
    /// The addresses of `--join`; none with a token.
    pub(super) join: Vec<String>,
}

#[derive(Deserialize, Serialize)]
struct Stored {
    format: u32,
    join: Vec<String>,
    /// Both in hexadecimal.
    installation_id: String,
    cluster_id: String,
    epoch: u64,
    rival_epoch: u64,
    members: Vec<String>,
    standbys: Vec<Vec<String>>,
}

impl StateFile {
    /// A file that cannot be read is an error: it may be another program's, and without it any cluster would do.
    pub(super) fn read(&self) -> Result<Learned, Failure> {
        if !self.path.metadata().is_ok_and(|file| file.len() > 0) {
            return Ok(Learned::default());
        }
        let text = quorate_server_config::open(&self.path)
            .and_then(|file| input::text::document(file, MAX_BYTES));
        text.and_then(|text| self.parse(&text)).map_err(|why| {
            usage(format!(
                "cannot read --state-file {}: {why}; delete it, or choose another path",
                self.path.display()
            ))
        })
    }

    fn parse(&self, text: &str) -> Result<Learned, String> {
        const DAMAGED: &str = "it is damaged, or no edge node has written it";
        let stored: Stored = serde_json::from_str(text).map_err(|_| DAMAGED)?;
        if stored.format != FORMAT {
            return Err(format!(
                "it has format {}, of a later release",
                stored.format
            ));
        }
        if stored.join != self.join && !stored.join.iter().any(|url| self.join.contains(url)) {
            tracing::info!("--join has changed; replacing the state file");
            return Ok(Learned::default());
        }
        let id = |text: &str| u64::from_str_radix(text, 16).map_err(|_| DAMAGED);
        Ok(Learned {
            cluster: ClusterIdentity {
                cluster_id: id(&stored.cluster_id)?,
                installation_id: id(&stored.installation_id)?,
                epoch: stored.epoch,
            },
            rival_epoch: stored.rival_epoch,
            members: stored.members,
            standbys: stored.standbys,
        })
    }

    /// Blocks. The error is a clause with its remedy.
    pub(super) fn write(&self, learned: &Learned) -> Result<(), String> {
        // Without an installation, the file would lock the edge node out of its cluster after a restore.
        if learned.cluster.installation_id == 0 {
            return Ok(());
        }
        let stored = Stored {
            format: FORMAT,
            join: self.join.clone(),
            installation_id: format!("{:016x}", learned.cluster.installation_id),
            cluster_id: format!("{:016x}", learned.cluster.cluster_id),
            epoch: learned.cluster.epoch,
            rival_epoch: learned.rival_epoch,
            members: learned.members.clone(),
            standbys: learned.standbys.clone(),
        };
        let text = serde_json::to_vec_pretty(&stored).map_err(|error| error.to_string())?;
        if std::fs::read(&self.path).is_ok_and(|old| old == text) {
            return Ok(());
        }
        files::write(&self.path, &text, 0o600).map_err(|error| {
            format!(
                "{}; give --state-file a path in a writable directory",
                error.message()
            )
        })
    }
}
