//! Several `quorate serve` processes that found a cluster or join it, on addresses that stay theirs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use quorate_proto::etcdserverpb::cluster_client::ClusterClient;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::{
    Member, MemberListRequest, MemberRemoveRequest, StatusRequest, StatusResponse,
};
use socket2::{Domain, Socket, Type};
use tonic::transport::Channel;

use crate::accidents::wipe;
use crate::credentials::{Authorized, Credentials};
use crate::pki::{Pki, Tls};
use crate::server::{Host, Server, binary};

/// How long a cluster may take to elect a leader on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// How long a member may take to say how it is; one that stands still does not.
const STATUS_WITHIN: Duration = Duration::from_secs(1);

/// A cluster. Dropping it kills its members and removes their data.
#[derive(Debug)]
pub struct Cluster {
    members: Vec<Server>,
    binary: PathBuf,
    /// What founds it.
    initial: String,
    /// The flags that all initial members have.
    extra: Vec<String>,
    /// Bound and not listened on, so that nobody else gets a member's port while it is down.
    _ports: Vec<Socket>,
}

/// Free ports that stay ours, and their addresses.
type Ports = Vec<(Socket, SocketAddr)>;

impl Cluster {
    /// Starts so many members, and waits until they are [ready](crate::server).
    ///
    /// # Errors
    /// When one does not start; with what it printed.
    pub fn start(size: usize) -> Result<Self> {
        // A busy machine is not to cost the leadership.
        Self::start_with(size, &["--election-timeout", "2s"])
    }

    /// As [`start`](Self::start), with more flags for each.
    ///
    /// # Errors
    /// When one does not start; with what it printed.
    pub fn start_with(size: usize, extra: &[&str]) -> Result<Self> {
        Self::start_binary(&binary()?, size, extra)
    }

    /// As [`start_with`](Self::start_with), with another binary.
    ///
    /// # Errors
    /// When one does not start; with what it printed.
    pub fn start_binary(binary: &Path, size: usize, extra: &[&str]) -> Result<Self> {
        let (ports, reached) = reserve_all(size)?;
        let mut cluster = Self::prepare(binary, ports, &reached, extra)?;
        cluster.start_all()?;
        Ok(cluster)
    }

    /// As [`start_with`](Self::start_with), with TLS towards clients and mutual TLS between members.
    ///
    /// # Errors
    /// When one does not start; with what it printed.
    pub fn start_tls(size: usize, pki: &Pki, tls: Tls, extra: &[&str]) -> Result<Self> {
        let flags = [&pki.client_flags(tls), &pki.peer_flags(), extra].concat();
        let mut cluster = Self::start_with(size, &flags)?;
        cluster.set_credentials(&pki.credentials(tls));
        Ok(cluster)
    }

    /// Sets the credentials that the harness uses for every member, also for those added later.
    pub fn set_credentials(&mut self, credentials: &Credentials) {
        for member in &mut self.members {
            member.set_credentials(credentials.clone());
        }
    }

    /// Enables authentication, and waits until every running member has applied that. The harness logs in as `root`
    /// from then on.
    ///
    /// # Errors
    /// When that does not succeed in time.
    pub async fn enable_auth(&mut self) -> Result<()> {
        let leader = self.leader().await?;
        self.members[leader].enable_auth().await?;
        self.set_credentials(&self.members[leader].credentials().clone());
        for member in self.members.iter().filter(|member| member.is_running()) {
            eventually(async || status(member).await).await?;
        }
        Ok(())
    }

    /// As [`start_with`](Self::start_with), but no member runs yet.
    ///
    /// # Errors
    /// When there is no address for one.
    pub fn prepare_stopped(size: usize, extra: &[&str]) -> Result<Self> {
        let (ports, reached) = reserve_all(size)?;
        Self::prepare(&binary()?, ports, &reached, extra)
    }

    /// So many members that don't run yet, and are not told of each other, but how to find each other: `flags` gets
    /// the addresses they have for that.
    ///
    /// # Errors
    /// When there is no address for one.
    pub fn prepare_finding(
        size: usize,
        flags: impl FnOnce(&[SocketAddr]) -> Vec<String>,
    ) -> Result<Self> {
        let (ports, reached) = reserve_all(size)?;
        let mut cluster = Self::prepare(&binary()?, ports, &reached, &[])?;
        let addresses: Vec<SocketAddr> = cluster
            .members
            .iter()
            .map(|member| member.peer_address().parse::<SocketAddr>())
            .collect::<Result<_, _>>()?;
        let flags = flags(&addresses);
        for (number, member) in cluster.members.iter_mut().enumerate() {
            let name = format!("m{number}");
            let mut flags: Vec<&str> = flags.iter().map(String::as_str).collect();
            flags.extend(["--name", &name]);
            member.set_flags(&flags);
        }
        Ok(cluster)
    }

    /// One member on each host, with more flags. None runs yet.
    ///
    /// # Errors
    /// When there is no directory for one.
    pub fn on(hosts: &[Host], extra: &[&str]) -> Result<Self> {
        let peers: Vec<String> = hosts
            .iter()
            .map(|host| format!("{}:2380", host.address))
            .collect();
        let mut cluster = Self::prepare(&binary()?, Ports::new(), &peers, extra)?;
        for (member, host) in cluster.members.iter_mut().zip(hosts) {
            member.move_to(host);
        }
        Ok(cluster)
    }

    /// Starts all members at once, and waits until they are [ready](crate::server).
    ///
    /// # Errors
    /// When one does not start; with what it printed.
    pub fn start_all(&mut self) -> Result<()> {
        for member in &mut self.members {
            member.spawn()?;
        }
        for member in &mut self.members {
            member.until_serving()?;
        }
        for member in &mut self.members {
            member.until_ready()?;
        }
        Ok(())
    }

    fn prepare(binary: &Path, ports: Ports, reached: &[String], extra: &[&str]) -> Result<Self> {
        let pairs: Vec<String> = reached
            .iter()
            .enumerate()
            .map(|(number, address)| format!("m{number}={address}"))
            .collect();
        let initial = pairs.join(",");
        let mut members = Vec::new();
        for (number, address) in reached.iter().enumerate() {
            let name = format!("m{number}");
            let mut flags = vec!["--name", &name, "--initial-cluster", &initial];
            flags.extend(extra);
            members.push(Server::prepare(binary, address, &flags)?);
        }
        Ok(Self {
            members,
            binary: binary.to_owned(),
            initial,
            extra: extra.iter().map(ToString::to_string).collect(),
            _ports: ports.into_iter().map(|(socket, _)| socket).collect(),
        })
    }

    /// Starts one more member, which joins by itself, and waits until it is ready; its number.
    ///
    /// # Errors
    /// When it does not start; with what it printed.
    pub fn join(&mut self, extra: &[&str]) -> Result<usize> {
        let known = self.members.iter().find(|member| member.is_running());
        let known = known.context("nobody is there to join")?;
        let mut flags = vec!["--join".to_owned(), known.peer_address().to_owned()];
        flags.extend(extra.iter().map(ToString::to_string));
        let number = self.prepare_one(|_| flags)?;
        self.members[number].restart()?;
        self.members[number].until_ready()?;
        Ok(number)
    }

    /// Replaces a member as an operator does: removes it, and joins at the same addresses with an empty directory.
    /// Waits until all members vote. All the others must be running.
    ///
    /// # Errors
    /// When a step does not succeed in time.
    pub async fn replace(&mut self, number: usize) -> Result<()> {
        wipe(&mut self.members[number])?;
        let address = format!("://{}", self.members[number].peer_address());
        let others = self.members.iter().filter(|member| member.is_running());
        let others: Vec<&Server> = others.collect();
        // Any of them may be the one that the new member asks, so all must have applied the removal.
        for other in &others {
            eventually(async || {
                let members = member_list(other).await?;
                if let Some(old) = members
                    .iter()
                    .find(|member| member.peer_ur_ls.iter().any(|url| url.ends_with(&address)))
                {
                    let mut client = ClusterClient::new(authorized(other)?);
                    client
                        .member_remove(MemberRemoveRequest { id: old.id })
                        .await?;
                }
                Ok(())
            })
            .await?;
        }
        let join: Vec<&str> = others.iter().map(|other| other.peer_address()).collect();
        let (name, join) = (format!("m{number}"), join.join(","));
        let mut flags = vec!["--name", &name, "--join", &join];
        flags.extend(self.extra.iter().map(String::as_str));
        let member = &mut self.members[number];
        member.set_flags(&flags);
        // A join that meets an election fails, and advises to restart.
        eventually(async || member.restart()).await?;
        self.until_all_vote().await
    }

    /// Waits until every member knows that all members have started and vote.
    ///
    /// # Errors
    /// When that does not happen in time.
    pub async fn until_all_vote(&self) -> Result<()> {
        for member in &self.members {
            eventually(async || {
                let listed = member_list(member).await?;
                let voters = listed
                    .iter()
                    .filter(|one| !one.is_learner && !one.client_ur_ls.is_empty());
                ensure!(voters.count() == self.members.len(), "{listed:?}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// One more member, which does not run yet, and which somebody has to add before it is started; its number.
    ///
    /// # Errors
    /// When there is no address for it.
    pub fn prepare_existing(&mut self) -> Result<usize> {
        let all = self.members.iter().enumerate();
        let all = all.map(|(number, member)| format!("m{number}={}", member.peer_address()));
        let mut all: Vec<String> = all.collect();
        self.prepare_one(|own| {
            all.push(own.to_owned());
            vec![
                "--initial-cluster".to_owned(),
                all.join(","),
                "--initial-cluster-state".to_owned(),
                "existing".to_owned(),
            ]
        })
    }

    /// `flags` gets the new member as `--initial-cluster` names it.
    fn prepare_one(&mut self, flags: impl FnOnce(&str) -> Vec<String>) -> Result<usize> {
        let (socket, address) = reserve()?;
        let number = self.members.len();
        let name = format!("m{number}");
        let flags = flags(&format!("{name}={address}"));
        let mut flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        flags.extend(["--name", &name]);
        let mut member = Server::prepare(&self.binary, &address.to_string(), &flags)?;
        if let Some(first) = self.members.first() {
            member.set_credentials(first.credentials().clone());
        }
        self.members.push(member);
        self._ports.push(socket);
        Ok(number)
    }

    /// The members, running or not.
    #[must_use]
    pub fn members(&self) -> &[Server] {
        &self.members
    }

    /// A member, to be killed and started.
    pub fn member(&mut self, number: usize) -> &mut Server {
        &mut self.members[number]
    }

    /// The `--initial-cluster` that all of them were given.
    #[must_use]
    pub fn initial(&self) -> String {
        self.initial.clone()
    }

    /// Where clients reach all of them, separated by commas.
    #[must_use]
    pub fn addresses(&self) -> String {
        let addresses: Vec<&str> = self.members.iter().map(Server::address).collect();
        addresses.join(",")
    }

    /// Waits until those that answer agree on a leader that is one of them, and are most of those that run; its
    /// number.
    ///
    /// # Errors
    /// When they don't in time; with what they logged.
    pub async fn leader(&self) -> Result<usize> {
        let deadline = Instant::now() + PATIENCE;
        let running = self.members.iter().filter(|member| member.is_running());
        let running = running.count();
        loop {
            let mut known = Vec::new();
            for (number, member) in self.members.iter().enumerate() {
                if let Ok(status) = status(member).await {
                    let id = status.header.as_ref().map_or(0, |header| header.member_id);
                    known.push((number, id, status.leader));
                }
            }
            let leader = known.iter().find(|(_, id, leader)| id == leader);
            if let Some((number, id, _)) = leader
                && known.len() > running / 2
                && known.iter().all(|(_, _, leader)| leader == id)
            {
                return Ok(*number);
            }
            if Instant::now() > deadline {
                let logs: Vec<String> = self.members.iter().map(Server::log).collect();
                bail!(
                    "no leader after {PATIENCE:?}: {known:?}\n{}",
                    logs.join("\n---\n")
                );
            }
            // Leadership is known to no single process: asking around is all there is.
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Repeats an attempt until it succeeds.
///
/// # Errors
/// The last attempt's, when none has succeeded after [`PATIENCE`].
pub async fn eventually<T>(attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    poll(PATIENCE, Duration::from_millis(20), attempt).await
}

/// Waits until a condition holds.
///
/// # Panics
/// When it does not after [`PATIENCE`].
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let attempt = async move || holds().await.then_some(()).context("timed out");
    let held = poll(PATIENCE, Duration::from_millis(5), attempt).await;
    held.expect(what);
}

/// Repeats an attempt until it succeeds, with `pause` between attempts.
///
/// # Errors
/// The last attempt's, when none has succeeded after `limit`. An attempt that still runs then is cancelled.
pub async fn poll<T>(
    limit: Duration,
    pause: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let deadline = tokio::time::Instant::now() + limit;
    let mut last = None;
    loop {
        match tokio::time::timeout_at(deadline, attempt()).await {
            Ok(Err(error)) if tokio::time::Instant::now() < deadline => last = Some(error),
            Ok(result) => return result,
            Err(_) => return Err(last.unwrap_or_else(|| anyhow!("no result after {limit:?}"))),
        }
        tokio::time::sleep(pause).await;
    }
}

/// The current members, read through this one.
async fn member_list(member: &Server) -> Result<Vec<Member>> {
    let mut client = ClusterClient::new(authorized(member)?);
    let request = MemberListRequest { linearizable: true };
    Ok(client.member_list(request).await?.into_inner().members)
}

/// A connection to a member, which sends no token.
///
/// # Errors
/// When it cannot be made.
pub async fn connect(member: &Server) -> Result<Channel> {
    member.credentials().channel(member.address()).await
}

/// A channel to a member, which logs in if the harness has a password for it.
///
/// # Errors
/// When the member's address is invalid.
pub fn authorized(member: &Server) -> Result<Authorized> {
    member.credentials().authorized(member.address())
}

/// How a member is.
///
/// # Errors
/// When it does not say.
pub async fn status(member: &Server) -> Result<StatusResponse> {
    let asked = async {
        let mut client = MaintenanceClient::new(authorized(member)?);
        let answer = client.status(StatusRequest {}).await?;
        anyhow::Ok(answer.into_inner())
    };
    tokio::time::timeout(STATUS_WITHIN, asked).await?
}

/// A free port that stays ours, and that a member can listen on: Linux lets two sockets with `SO_REUSEADDR` have an
/// address as long as one of them at most listens.
///
/// # Errors
/// When no port is free.
pub fn reserve() -> Result<(Socket, SocketAddr)> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into())?;
    let address = socket.local_addr()?.as_socket().context("no address")?;
    Ok((socket, address))
}

/// So many free ports, and their addresses.
fn reserve_all(count: usize) -> Result<(Ports, Vec<String>)> {
    let ports = (0..count).map(|_| reserve()).collect::<Result<Vec<_>>>()?;
    let addresses = ports.iter().map(|(_, address)| address.to_string());
    let addresses = addresses.collect();
    Ok((ports, addresses))
}
