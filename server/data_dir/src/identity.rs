//! The IDENTITY file: which cluster and member a data directory belongs to.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::Path;
use std::time::SystemTime;

use quorate_raft::Member;
use quorate_server_base::clock::now_ms;
use quorate_server_base::replacement::replace;
use quorate_server_base::version;
use serde::{Deserialize, Serialize};

pub(super) const FILE: &str = "IDENTITY";
/// An identity that is being written.
pub(super) const UNFINISHED: &str = "IDENTITY.unfinished";

/// The layout of the whole directory that this program writes, and the newest that it reads.
const FORMAT: u32 = 4;
/// The layout whose number, in place of `joined`, records that the member has joined.
const JOINED: u32 = 3;

/// Whose directory it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    format: u32,
    /// Not zero; the same for all members of a cluster.
    pub cluster_id: Id,
    /// Not zero; this directory's only.
    pub member_id: Id,
    /// Unix time in milliseconds. The other members recognize the directory by it.
    pub created_ms: u64,
    /// Who founded the cluster, if this member was not alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    founders: Vec<Founder>,
    /// URLs of members that can have it added to the cluster, if it was not told them by a flag.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    contacts: Vec<String>,
    /// Whose the directory was before its member was made a cluster of its own, until that is done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lost: Option<Lost>,
    /// The cluster began with a restored snapshot or `--force-new-cluster`, so the member's flags may still describe
    /// the cluster that it replaces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovered: bool,
    /// The hash of the history in the snapshot that the directory was restored from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<u64>,
    /// Present in a staging copy: the pins of the original's CAs, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staging: Option<Vec<String>>,
    /// The newest cluster version that the binary which created the directory supported; 0 if it knew none.
    #[serde(default)]
    created_with: u32,
    /// From format 4 on: the newest cluster version that the member has applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cluster_version: Option<u32>,
    /// From format 4 on: whether the member joined a running cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    joined: bool,
}

/// A member of a cluster that is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Lost {
    cluster_id: Id,
    member_id: Id,
}

/// How a member came to its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It founded it, alone.
    Alone,
    /// It founded it with these, itself among them, by id.
    Together(BTreeMap<u64, Member>),
    /// It came when the cluster was there.
    Joined,
}

/// A member that founded the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Founder {
    id: Id,
    name: String,
    peer_urls: Vec<String>,
}

/// A 64-bit id; in hexadecimal for people and in JSON, where numbers end at 2^53.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Id(pub u64);

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl From<Id> for String {
    fn from(id: Id) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for Id {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match u64::from_str_radix(&text, 16) {
            Ok(id) if id != 0 => Ok(Self(id)),
            _ => Err(format!("invalid ID '{text}'")),
        }
    }
}

impl Identity {
    /// That of a directory which is not open; `None` if it has no readable one.
    pub fn of_directory(path: &Path) -> Option<Self> {
        read(path).ok().flatten()
    }

    /// A new cluster of one new member.
    pub fn random() -> Self {
        Self {
            format: FORMAT,
            cluster_id: random_id(),
            member_id: random_id(),
            created_ms: now_ms(),
            founders: Vec::new(),
            contacts: Vec::new(),
            lost: None,
            recovered: false,
            restored_from: None,
            staging: None,
            created_with: version::SUPPORTED,
            cluster_version: None,
            joined: false,
        }
    }

    /// A new cluster of one member, with these IDs.
    pub fn alone(cluster_id: u64, member_id: u64) -> Self {
        Self {
            cluster_id: Id(cluster_id),
            member_id: Id(member_id),
            ..Self::random()
        }
    }

    /// A new cluster of one new member, of what a member of a lost one has.
    pub fn alone_after(lost: &Self) -> Self {
        Self {
            // If that was interrupted, it is still the first one's.
            lost: lost.lost.or(Some(Lost {
                cluster_id: lost.cluster_id,
                member_id: lost.member_id,
            })),
            recovered: true,
            staging: lost.staging.clone(),
            ..Self::random()
        }
    }

    /// Whose state and log still are: to be made this member's.
    pub fn lost(&self) -> Option<quorate_raft::Identity> {
        self.lost.map(|lost| quorate_raft::Identity {
            cluster_id: lost.cluster_id.0,
            member_id: lost.member_id.0,
        })
    }

    /// Once they are.
    pub(super) fn settled(&self) -> Self {
        let lost = None;
        Self {
            lost,
            ..self.clone()
        }
    }

    /// A member that joins a cluster; without an id it takes a new one.
    pub fn joined(cluster_id: u64, member_id: Option<u64>) -> Self {
        Self {
            joined: true,
            cluster_id: Id(cluster_id),
            member_id: member_id.map_or_else(random_id, Id),
            ..Self::random()
        }
    }

    /// The same, with members that can have it added to the cluster, by their URLs.
    pub fn with_contacts(self, contacts: Vec<String>) -> Self {
        Self { contacts, ..self }
    }

    /// See [`with_contacts`](Self::with_contacts).
    pub fn contacts(&self) -> &[String] {
        &self.contacts
    }

    /// A member of those that found a cluster.
    pub(crate) fn founder(
        cluster_id: u64,
        member_id: u64,
        founders: &BTreeMap<u64, Member>,
    ) -> Self {
        let founders = founders.iter().map(|(&id, member)| Founder {
            id: Id(id),
            name: member.name.clone(),
            peer_urls: member.peer_urls.clone(),
        });
        Self {
            cluster_id: Id(cluster_id),
            member_id: Id(member_id),
            founders: founders.collect(),
            ..Self::random()
        }
    }

    /// The same, for a restored cluster that has not started yet and will use TLS between its members.
    pub(super) fn with_tls_founders(mut self) -> Self {
        for url in self.founders.iter_mut().flat_map(|one| &mut one.peer_urls) {
            *url = quorate_server_base::address::with_tls(url);
        }
        self
    }

    /// The newest cluster version that the member had applied when the file was read; 0 if none.
    pub fn cluster_version(&self) -> u32 {
        self.cluster_version.unwrap_or(0)
    }

    /// The same, once the cluster version has risen.
    pub(super) fn at_cluster_version(self, version: u32) -> Self {
        Self {
            format: FORMAT,
            joined: self.origin() == Origin::Joined,
            cluster_version: Some(version),
            ..self
        }
    }

    /// Whether the member bootstrapped an empty cluster, with a release that has cluster versions.
    pub fn began_new_cluster(&self) -> bool {
        self.created_with > 1 && !self.recovered && self.origin() != Origin::Joined
    }

    /// Whether the directory was created by a release that imports etcd's files.
    pub(super) fn knows_etcd_imports(&self) -> bool {
        self.created_with >= 4
    }

    /// How the member came to its cluster.
    pub fn origin(&self) -> Origin {
        if self.format == JOINED || self.joined {
            return Origin::Joined;
        }
        if self.founders.is_empty() {
            return Origin::Alone;
        }
        let members = self.founders.iter().map(|founder| {
            let member = Member {
                name: founder.name.clone(),
                peer_urls: founder.peer_urls.clone(),
                ..Member::default()
            };
            (founder.id.0, member)
        });
        Origin::Together(members.collect())
    }
}

/// Random enough to be unique: the standard hasher's keys come from the operating system.
pub fn random_id() -> Id {
    loop {
        let id = RandomState::new().hash_one(SystemTime::now());
        if id != 0 {
            return Id(id);
        }
    }
}

/// Reads the identity; `None` if there is none yet. The error is a clause after the path.
pub(super) fn read(directory: &Path) -> Result<Option<Identity>, String> {
    let text = match fs::read_to_string(directory.join(FILE)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(format!("cannot read {FILE}: {error}")),
    };
    parse(&text).map(Some)
}

/// A newer format may have other fields, so its number is read first.
#[derive(Deserialize)]
struct Header {
    format: u32,
}

/// Whether the file is missing or corrupt. A file of a newer release is neither.
pub(super) fn is_lost(directory: &Path) -> bool {
    match fs::read(directory.join(FILE)) {
        Ok(bytes) => {
            serde_json::from_slice::<Identity>(&bytes).is_err()
                && !serde_json::from_slice(&bytes).is_ok_and(|Header { format }| format > FORMAT)
        }
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

pub(super) fn parse(text: &str) -> Result<Identity, String> {
    let damaged = |error: serde_json::Error| {
        format!(
            "the {FILE} file is corrupt ({error}); restore only that file from a copy, or replace the member: \
             run 'quorate member remove', then start with an empty directory and --join"
        )
    };
    let Header { format } = serde_json::from_str(text).map_err(damaged)?;
    if format > FORMAT {
        return Err(format!(
            "format version {format} is newer than this binary supports ({FORMAT}); use a newer version of quorate"
        ));
    }
    let identity: Identity = serde_json::from_str(text).map_err(damaged)?;
    version::check_supported(identity.cluster_version())?;
    Ok(identity)
}

/// Writes the identity so that after a crash it is there whole or not at all.
pub(super) fn write(directory: &Path, identity: &Identity) -> io::Result<()> {
    let text = serde_json::to_string_pretty(identity)? + "\n";
    replace(&directory.join(FILE), text.as_bytes(), 0o666, UNFINISHED)?;
    // The directory's own name must survive too, or its contents are lost with it.
    let Some(parent) = directory.canonicalize()?.parent().map(File::open) else {
        return Ok(());
    };
    match parent {
        // A volume that was mounted for us: its name is not ours to make durable.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        parent => parent?.sync_all(),
    }
}
