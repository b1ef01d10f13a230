//! The kinds of values the settings of a cluster have.

use std::fmt;
use std::str::FromStr;

use super::ListenAddress;

/// Where the other members reach a member: `http://HOST:PORT` or `https://HOST:PORT`, or a Unix socket. The first
/// is the default.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerUrl(String);

/// One pair of `--initial-cluster`. A member with several URLs appears several times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    pub name: String,
    pub url: PeerUrl,
}

/// Whether the initial cluster is there already.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum InitialClusterState {
    /// Bootstrap a new cluster
    #[default]
    New,
    /// Join a cluster to which this member was added with 'quorate member add'
    Existing,
}

/// What a member is in its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Role {
    /// Becomes a voter as soon as it has caught up
    #[default]
    Voter,
    /// Replicates the log, and votes only after it is promoted
    Learner,
    /// Replicates the log and serves clients, but never votes
    Proxy,
    /// A proxy that rejects writes
    ReadOnlyProxy,
}

/// One of `--roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Duty {
    /// Votes in Raft, or can be promoted to vote
    Voter,
    /// Stores a share of the service registry's slots
    Data,
    /// Accepts client sessions for registration and discovery
    Session,
    /// All three
    All,
}

impl Duty {
    /// Whether this item of `--roles` gives a member that function.
    pub(super) fn includes(self, duty: Self) -> bool {
        self == duty || self == Self::All
    }
}

impl Role {
    pub fn may_vote(self) -> bool {
        matches!(self, Self::Voter | Self::Learner)
    }
}

impl PeerUrl {
    /// The address in it, `HOST:PORT`.
    pub fn address(&self) -> &str {
        quorate_server_base::address::bare(&self.0)
    }

    /// The same address with `https://`.
    pub fn with_tls(&self) -> Self {
        Self(quorate_server_base::address::with_tls(&self.0))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for PeerUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for PeerUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let address = text.parse::<ListenAddress>().ok();
        address
            .filter(|address| !address.as_str().ends_with(":0") || address.socket_path().is_some())
            .map(|address| Self(address.url()))
            .ok_or_else(|| {
                "expected HOST:PORT, http://HOST:PORT or https://HOST:PORT, such as 10.0.0.1:2380"
                    .to_owned()
            })
    }
}

impl FromStr for InitialMember {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wanted = "expected NAME=HOST:PORT, such as one=10.0.0.1:2380";
        match text.split_once('=') {
            Some((name, url)) if !name.trim().is_empty() => Ok(Self {
                name: name.trim().to_owned(),
                url: url.parse()?,
            }),
            _ => Err(wanted.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scheme_may_be_left_out() {
        for text in ["h:1", "http://h:1", "http://h:1/"] {
            let member: InitialMember = format!("a={text}").parse().unwrap();
            assert_eq!(member.name, "a");
            assert_eq!(member.url.as_str(), "http://h:1");
        }
        for bad in ["h:1", "=h:1", "a=", "a=h", "a=h:0", "a=http://h", "a=b=c"] {
            assert!(bad.parse::<InitialMember>().is_err(), "{bad}");
        }
        let encrypted = "a=https://h:1/".parse::<InitialMember>().unwrap();
        assert_eq!(encrypted.url.as_str(), "https://h:1");
    }
}
