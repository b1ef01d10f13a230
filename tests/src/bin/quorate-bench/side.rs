//! Who is measured: one server or three, ours or etcd's, behind the protocol both speak.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_tests::cluster::Cluster;
use quorate_tests::process::Usage;
use quorate_tests::server::Server;
use tonic::transport::Channel;

use crate::etcd::Etcd;
use crate::generator::{Connections, Generator};

/// Connections that the callers share.
pub(crate) const CONNECTIONS: usize = 8;
/// How long an election may take.
const PATIENCE: Duration = Duration::from_secs(60);

/// Running servers. They end when this is dropped.
pub(crate) struct Side {
    binary: PathBuf,
    servers: Servers,
    /// Where each member serves clients.
    urls: Vec<String>,
    /// Which of them leads.
    leader: usize,
    generator: Generator,
}

enum Servers {
    Ours(Server),
    OurCluster(Cluster),
    Etcd(Vec<Etcd>),
}

impl Side {
    /// Servers of ours, so many.
    pub(crate) async fn ours(binary: &Path, members: usize) -> Result<Self> {
        let servers = if members == 1 {
            Servers::Ours(Server::start_binary(binary, &[])?)
        } else {
            Servers::OurCluster(Cluster::start_binary(binary, members, &[])?)
        };
        Self::of(binary, servers).await
    }

    /// Servers of etcd's, so many.
    pub(crate) async fn etcd(binary: &Path, members: usize) -> Result<Self> {
        Self::of(binary, Servers::Etcd(Etcd::start(binary, members).await?)).await
    }

    /// Puts new, empty servers in the place of these.
    pub(crate) async fn replace(&mut self) -> Result<()> {
        let members = self.urls.len();
        let new = if self.is_ours() {
            Self::ours(&self.binary, members).await?
        } else {
            Self::etcd(&self.binary, members).await?
        };
        *self = new.loaded_by(self.generator);
        Ok(())
    }

    /// Says what [`at_leader`](Self::at_leader) and [`at_followers`](Self::at_followers) connect with.
    pub(crate) fn loaded_by(mut self, generator: Generator) -> Self {
        self.generator = generator;
        self
    }

    async fn of(binary: &Path, servers: Servers) -> Result<Self> {
        let urls = match &servers {
            Servers::Ours(server) => vec![server.url()],
            Servers::OurCluster(cluster) => cluster.members().iter().map(Server::url).collect(),
            Servers::Etcd(members) => members.iter().map(Etcd::url).collect(),
        };
        let mut side = Self {
            binary: binary.to_owned(),
            servers,
            urls,
            leader: 0,
            generator: Generator::Tonic,
        };
        side.find_leader().await?;
        Ok(side)
    }

    pub(crate) fn is_ours(&self) -> bool {
        !matches!(self.servers, Servers::Etcd(_))
    }

    /// Where each member serves clients.
    pub(crate) fn urls(&self) -> &[String] {
        &self.urls
    }

    /// Where the leader serves clients.
    pub(crate) fn url(&self) -> &str {
        &self.urls[self.leader]
    }

    /// The same, without the scheme.
    pub(crate) fn address(&self) -> &str {
        self.url().trim_start_matches("http://")
    }

    /// CPU time of all members.
    pub(crate) fn cpu(&self) -> Result<Duration> {
        self.sum(|usage| usage.cpu)
    }

    /// Resident memory of all members, in bytes.
    pub(crate) fn resident(&self) -> Result<u64> {
        self.sum(|usage| usage.resident)
    }

    fn sum<T: std::iter::Sum>(&self, of: fn(Usage) -> T) -> Result<T> {
        let usages: Result<Vec<Usage>> = match &self.servers {
            Servers::Ours(server) => server.usage().map(|usage| vec![usage]),
            Servers::OurCluster(cluster) => cluster.members().iter().map(Server::usage).collect(),
            Servers::Etcd(members) => members.iter().map(Etcd::usage).collect(),
        };
        Ok(usages?.into_iter().map(of).sum())
    }

    /// The generator's connections to the leader.
    pub(crate) async fn at_leader(&self) -> Result<Connections> {
        self.generator.connect(&[self.url()], CONNECTIONS).await
    }

    /// The same to the other members, in turns.
    pub(crate) async fn at_followers(&self) -> Result<Connections> {
        self.generator.connect(&self.followers(), CONNECTIONS).await
    }

    /// A client of ours, of the leader.
    pub(crate) fn sdk(&self) -> Result<quorate::Client> {
        Ok(quorate::Client::builder()
            .endpoints([self.address()])
            .build()?)
    }

    /// Connections to the leader, for tonic's clients.
    pub(crate) async fn connect(&self, count: usize) -> Result<Vec<Channel>> {
        connect([self.url()], count).await
    }

    /// The same to the other members, in turns.
    pub(crate) async fn connect_to_followers(&self, count: usize) -> Result<Vec<Channel>> {
        connect(self.followers(), count).await
    }

    fn followers(&self) -> Vec<&str> {
        self.urls
            .iter()
            .map(String::as_str)
            .filter(|url| *url != self.url())
            .collect()
    }

    /// Kills the leader.
    pub(crate) fn kill_leader(&mut self) -> Result<()> {
        match &mut self.servers {
            Servers::Ours(server) => server.kill(),
            Servers::OurCluster(cluster) => cluster.member(self.leader).kill(),
            Servers::Etcd(members) => members[self.leader].kill()?,
        }
        Ok(())
    }

    /// Starts the member again that was killed, and waits until there is a leader.
    pub(crate) async fn restart(&mut self) -> Result<()> {
        match &mut self.servers {
            Servers::Ours(server) => server.restart()?,
            Servers::OurCluster(cluster) => cluster.member(self.leader).restart()?,
            Servers::Etcd(members) => members[self.leader].spawn()?,
        }
        self.find_leader().await
    }

    /// Looks for a leader that all members follow.
    async fn find_leader(&mut self) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let mut known = Vec::new();
            for url in &self.urls {
                let status = async {
                    let channel = Channel::from_shared(url.clone())?.connect().await?;
                    let mut client = MaintenanceClient::new(channel);
                    anyhow::Ok(client.status(StatusRequest {}).await?.into_inner())
                };
                if let Ok(status) = status.await {
                    let id = status
                        .header
                        .context("a status without a header")?
                        .member_id;
                    known.push((id, status.leader));
                }
            }
            let leader = known.iter().position(|(id, leader)| id == leader);
            if let Some(leader) = leader
                && known.len() == self.urls.len()
                && known.iter().all(|(_, follows)| *follows == known[leader].0)
            {
                self.leader = leader;
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!("no leader after {PATIENCE:?}: {known:?}");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Drop for Side {
    /// Ours end in order: a build that records a profile writes it then. What does not end is killed.
    fn drop(&mut self) {
        match &mut self.servers {
            Servers::Ours(server) => drop(server.terminate()),
            Servers::OurCluster(cluster) => {
                for number in 0..self.urls.len() {
                    drop(cluster.member(number).terminate());
                }
            }
            Servers::Etcd(_) => {}
        }
    }
}

async fn connect<'a>(
    urls: impl IntoIterator<Item = &'a str, IntoIter: Clone>,
    count: usize,
) -> Result<Vec<Channel>> {
    let mut channels = Vec::with_capacity(count);
    for url in urls.into_iter().cycle().take(count) {
        channels.push(Channel::from_shared(url.to_owned())?.connect().await?);
    }
    Ok(channels)
}
