//! The files of the history check: `PEERS` and `REJECTED`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use quorate_server_base::authority::hex;
use quorate_server_base::failure::Failure;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};

use super::{DataDir, io_failure, sync};

pub(super) const PEERS: &str = "PEERS";
pub(super) const REJECTED: &str = "REJECTED";
const EMPTIED: &str = "it was empty, so this server bootstrapped a new cluster";

/// A position in the life of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// Distinguishes directories that were created for the same member id. A copy has the same value.
    pub directory: u64,
    pub records: u64,
}

/// The highest mark of each peer, by member id.
pub type Marks = BTreeMap<u64, Mark>;

/// The reason to [reject](DataDir::mark_rejected) a new cluster at the address of another's member, with the next step.
pub fn emptied_reason(cluster: u64, member: u64) -> String {
    format!(
        "{EMPTIED}, but cluster {cluster:016x} still calls its member {member:016x} at this address; check \
         --data-dir and its volume. If the data is lost, run 'quorate member remove {member:016x}', then start with \
         an empty directory and --join. If you want a new cluster, stop the old members and start once with \
         --force-new-cluster"
    )
}

impl DataDir {
    /// The saved marks of the other members. None if they cannot be read: they only add to what can be detected.
    pub fn peer_marks(&self) -> Marks {
        read_marks(&self.path)
    }

    /// Replaces the saved marks.
    ///
    /// # Errors
    /// The disk's. The earlier marks remain.
    pub fn save_peer_marks(&self, marks: &Marks) -> io::Result<()> {
        let unfinished = self.path.join(PEERS).with_extension("unfinished");
        let json = serde_json::to_string(marks)?;
        let mut file = File::create(&unfinished)?;
        file.write_all(format!("{}\n{json}", checksum(&json)).as_bytes())?;
        file.sync_data()?;
        fs::rename(unfinished, self.path.join(PEERS))
    }

    /// Records that the member must not run again, and returns the failure to end with.
    pub fn mark_rejected(&self, why: &str) -> Failure {
        let written = File::create(self.path.join(REJECTED))
            .and_then(|mut file| {
                file.write_all(why.as_bytes())
                    .and_then(|()| file.sync_all())
            })
            .and_then(|()| sync(&self.path));
        if let Err(error) = written {
            tracing::warn!(%error, "cannot record the rejection in the data directory; the next start will learn it from the other members");
        }
        self.rejection(why)
    }

    /// Refuses a member that was [rejected](Self::mark_rejected), even if nobody who knows why is running.
    ///
    /// # Errors
    /// It was, or that cannot be read.
    pub fn require_not_rejected(&self) -> Result<(), Failure> {
        match fs::read(self.path.join(REJECTED)) {
            Ok(why) if why.is_empty() => Err(self.rejection("its data is out of date")),
            Ok(why) => Err(self.rejection(&String::from_utf8_lossy(&why))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(io_failure(&self.path, "read the REJECTED file", &error)),
        }
    }

    /// Lets a rejected member's data begin a new cluster.
    ///
    /// # Errors
    /// The disk's.
    pub fn clear_rejection(&self) -> Result<(), Failure> {
        self.remove_marker(REJECTED)
    }

    fn rejection(&self, why: &str) -> Failure {
        if why.starts_with(EMPTIED) {
            return self.rejected(why);
        }
        self.rejected(format!(
            "{why}. If you still have the member's current directory, put it back. Otherwise run \
             'quorate member remove {}', then start with an empty directory and --join. If the other \
             members have no quorum, or this directory has the data that you want, keep it and recover with \
             --force-new-cluster on the member with the newest data, which loses the writes that it lacks",
            self.identity.member_id
        )).caused_by_damage()
    }
}

pub(super) fn read_marks(directory: &Path) -> Marks {
    let saved = fs::read(directory.join(PEERS)).ok();
    saved.as_deref().and_then(decode).unwrap_or_default()
}

/// A flipped bit in a mark would otherwise stop the healthy member that it describes.
fn checksum(json: &str) -> String {
    hex(&Sha1::digest(json))
}

fn decode(saved: &[u8]) -> Option<Marks> {
    let (sum, json) = std::str::from_utf8(saved).ok()?.split_once('\n')?;
    serde_json::from_str(json)
        .ok()
        .filter(|_| sum == checksum(json))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Identity;

    #[test]
    fn marks_are_read_back_whole_or_not_at_all() {
        let root = tempfile::tempdir().unwrap();
        let data_dir = DataDir::open(root.path(), || Ok(Identity::random())).unwrap();
        let marks: Marks = serde_json::from_str(r#"{"7":{"directory":1,"records":12}}"#).unwrap();
        assert!(data_dir.peer_marks().is_empty());
        data_dir.save_peer_marks(&marks).unwrap();
        assert_eq!(data_dir.peer_marks(), marks);
        let saved = fs::read(root.path().join(PEERS)).unwrap();
        for bit in 0..8 * saved.len() {
            let mut damaged = saved.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None, "bit {bit}");
        }
    }
}
