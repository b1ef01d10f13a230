//! Who is measured: one server or three, ours or etcd's, behind the protocol both speak.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_tests::cluster::{Cluster, eventually};
use quorate_tests::credentials::{Credentials, ROOT_PASSWORD};
use quorate_tests::etcd::Etcd;
use quorate_tests::pki::{Pki, Tls};
use quorate_tests::process::Usage;
use quorate_tests::server::Server;
use tonic::transport::Channel;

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
    /// The certificates, if the servers have TLS and authentication.
    pki: Option<Arc<Pki>>,
    credentials: Credentials,
}

enum Servers {
    Ours(Box<Server>),
    OurCluster(Cluster),
    Etcd(Vec<Etcd>),
}

impl Side {
    /// Servers of ours, so many. With certificates, they have TLS and authentication.
    pub(crate) async fn ours(binary: &Path, members: usize, pki: Option<Arc<Pki>>) -> Result<Self> {
        let flags = tls_flags(pki.as_deref());
        let servers = if members == 1 {
            Servers::Ours(Box::new(Server::start_binary(binary, &flags)?))
        } else {
            Servers::OurCluster(Cluster::start_binary(binary, members, &flags)?)
        };
        Self::of(binary, servers, pki).await
    }

    /// The same of etcd.
    pub(crate) async fn etcd(binary: &Path, members: usize, pki: Option<Arc<Pki>>) -> Result<Self> {
        let mut flags = tls_flags(pki.as_deref());
        // A million keys with their history.
        flags.extend(["--quota-backend-bytes", "8589934592"]);
        let members = Etcd::cluster(binary, members, &flags)?;
        Self::of(binary, Servers::Etcd(members), pki).await
    }

    /// Puts new, empty servers in the place of these.
    pub(crate) async fn replace(&mut self) -> Result<()> {
        let members = self.urls.len();
        let new = if self.is_ours() {
            Self::ours(&self.binary, members, self.pki.clone()).await?
        } else {
            Self::etcd(&self.binary, members, self.pki.clone()).await?
        };
        *self = new.loaded_by(self.generator);
        Ok(())
    }

    /// Says what [`at_leader`](Self::at_leader) and [`at_followers`](Self::at_followers) connect with.
    pub(crate) fn loaded_by(mut self, generator: Generator) -> Self {
        self.generator = generator;
        self
    }

    async fn of(binary: &Path, servers: Servers, pki: Option<Arc<Pki>>) -> Result<Self> {
        let credentials = pki.as_ref().map(|pki| pki.credentials(Tls::Server));
        let credentials = credentials.unwrap_or_default();
        let url = |server: &Server| credentials.url(server.address());
        let urls = match &servers {
            Servers::Ours(server) => vec![url(server)],
            Servers::OurCluster(cluster) => cluster.members().iter().map(url).collect(),
            Servers::Etcd(members) => members.iter().map(Etcd::url).collect(),
        };
        let mut side = Self {
            binary: binary.to_owned(),
            servers,
            urls,
            leader: 0,
            generator: Generator::Tonic,
            pki,
            credentials,
        };
        side.find_leader().await?;
        if side.pki.is_some() {
            side.enable_auth().await?;
        }
        Ok(side)
    }

    /// From here on the callers are a user who may only read and write the keys of the benchmark.
    async fn enable_auth(&mut self) -> Result<()> {
        let (user, password) = ("bench", "bench-password");
        self.credentials.enable_auth(self.address()).await?;
        let root = self.credentials.with_login("root", ROOT_PASSWORD);
        root.add_user(self.address(), user, password, crate::kv::PREFIX)
            .await?;
        self.credentials = root.with_login(user, password);
        for url in &self.urls {
            eventually(async || self.credentials.token(address(url)).await).await?;
        }
        Ok(())
    }

    /// The callers' CA and password.
    pub(crate) fn credentials(&self) -> &Credentials {
        &self.credentials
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
        address(self.url())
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
        self.generator
            .connect(&[self.url()], CONNECTIONS, &self.credentials)
            .await
    }

    /// The same to the other members, in turns.
    pub(crate) async fn at_followers(&self) -> Result<Connections> {
        self.generator
            .connect(&self.followers(), CONNECTIONS, &self.credentials)
            .await
    }

    /// A client of ours, of the leader.
    pub(crate) fn sdk(&self) -> Result<quorate::Client> {
        Ok(self.credentials.client(self.address()).build()?)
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
                    let channel = self.credentials.authorized(address(url))?;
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

/// The flags for TLS towards clients and mutual TLS between members, which both servers share.
pub(crate) fn tls_flags(pki: Option<&Pki>) -> Vec<&str> {
    pki.map(|pki| [pki.client_flags(Tls::Server), pki.peer_flags()].concat())
        .unwrap_or_default()
}

/// A URL without its scheme.
pub(crate) fn address(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, address)| address)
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
