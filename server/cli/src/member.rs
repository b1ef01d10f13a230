//! `quorate member`: who is in the cluster, and changing that while it runs. Over etcd's own calls, so it works with an
//! etcd, too.

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate::ErrorCode;
use quorate_proto::etcdserverpb::{
    Member, MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
    MoveLeaderRequest, StatusRequest,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, MAX_MESSAGE};
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{Kind, ServiceError};
use quorate_server_base::{address, voters};
use quorate_server_config::PeerUrl;
use quorate_store::EtcdError;
use serde_json::Value;
use tokio::time::timeout;

use super::output::{Format, Printer};
use super::reach::{self, Unanswered};
use super::survey::member_statuses;
use super::{Connection, Ending, Required, With, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate member list
  quorate serve --join 10.0.0.1:2380 --listen-peer 10.0.0.4:2380 --listen-client 10.0.0.4:2379 --insecure
      The simplest way to add a member to an open cluster: it adds itself at startup
  quorate member add 10.0.0.4:2380
      Add a member before starting it, as with etcdctl
  quorate member replace node-2 10.0.0.5:2380
      Remove a failed member and add a new one in its place
  quorate member lead node-3
      Transfer leadership to node-3";

#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// List the members; without a quorum, list the last known ones and exit with 7
    List(Connection),
    /// Add a member before starting it; it becomes a voter once it has caught up
    Add {
        /// Peer addresses of the new member
        #[arg(required = true, value_name = "HOST:PORT")]
        peer_urls: Vec<PeerUrl>,
        /// Keep the member a learner until it is promoted
        #[arg(long)]
        learner: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove a member permanently; it shuts down, and its data directory cannot be reused
    Remove(With<Named>),
    /// Update a member's peer addresses
    Update {
        /// Member name or hexadecimal ID
        member: String,
        /// New peer addresses
        #[arg(required = true, value_name = "HOST:PORT")]
        peer_urls: Vec<PeerUrl>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove a member and add a new one in its place
    Replace {
        /// Name or hexadecimal ID of the member to remove
        member: String,
        /// Peer addresses of the new member
        #[arg(required = true, value_name = "HOST:PORT")]
        peer_urls: Vec<PeerUrl>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Promote a learner to a voter
    Promote(With<Named>),
    /// Transfer Raft leadership to a voter
    Lead(With<Named>),
}

#[derive(Args, Debug)]
pub struct Named {
    /// Member name or hexadecimal ID
    member: String,
}

pub(super) async fn run(arguments: Required<MemberCommand>) -> Ending<()> {
    match arguments.action {
        MemberCommand::List(connection) => match Cluster::try_reach(&connection).await {
            Ok(cluster) => cluster.print().await?,
            Err(unanswered) => {
                if let Some(channel) = unanswered.leaderless
                    && let Ok(Ok(members)) =
                        timeout(connection.request_timeout, list(&channel, false)).await
                {
                    Cluster::new(channel, members, &connection).print().await?;
                }
                return Err(unanswered.failure);
            }
        },
        MemberCommand::Add {
            peer_urls,
            learner,
            connection,
        } => {
            let mut cluster = Cluster::reach(&connection).await?;
            cluster.add(&peer_urls, learner).await?;
        }
        MemberCommand::Remove(with) => {
            let (member, connection) = (&with.arguments.member, &with.connection);
            let mut cluster = Cluster::reach(connection).await?;
            let id = cluster.remove(member, connection).await?;
            cluster.show().await?;
            cluster.tell(&format!(
                "Removed {id:x}. The member shuts down once it is notified; its data directory cannot be reused."
            ));
        }
        MemberCommand::Update {
            member,
            peer_urls,
            connection,
        } => {
            let mut cluster = Cluster::reach(&connection).await?;
            let request = MemberUpdateRequest {
                id: cluster.find(&member)?,
                peer_ur_ls: texts(&peer_urls),
            };
            let updated = cluster.channel.member_update(request).await;
            updated.map_err(|status| refused(&status))?;
            cluster.show().await?;
        }
        MemberCommand::Replace {
            member,
            peer_urls,
            connection,
        } => {
            let mut cluster = Cluster::reach(&connection).await?;
            let id = cluster.remove(&member, &connection).await?;
            cluster.tell(&format!("Removed {id:x}."));
            cluster.add(&peer_urls, false).await?;
        }
        MemberCommand::Promote(with) => {
            let mut cluster = Cluster::reach(&with.connection).await?;
            let id = cluster.find(&with.arguments.member)?;
            let promoted = cluster.channel.member_promote(MemberPromoteRequest { id });
            promoted.await.map_err(|status| refused(&status))?;
            cluster.show().await?;
        }
        MemberCommand::Lead(with) => {
            let member = &with.arguments.member;
            let mut cluster = Cluster::reach(&with.connection).await?;
            let target_id = cluster.find(member)?;
            let moved = cluster.channel.move_leader(MoveLeaderRequest { target_id });
            moved.await.map_err(|status| {
                let why = format!("cannot make '{member}' the leader: {}", status.message());
                super::denied(&status).unwrap_or_else(|| refused(&status.with_message(why)))
            })?;
            cluster.show().await?;
        }
    }
    Ok(())
}

/// Among ids and names, the id of a member by either.
pub(super) fn find<'a>(
    members: impl Iterator<Item = (u64, &'a str)> + Clone,
    wanted: &str,
) -> Result<u64, Failure> {
    let id = u64::from_str_radix(wanted, 16).ok();
    let by_id = members.clone().find(|member| Some(member.0) == id);
    let mut by_name = members.filter(|member| member.1 == wanted);
    match (by_id, by_name.next(), by_name.next()) {
        (Some(member), _, _) | (None, Some(member), None) => Ok(member.0),
        (None, Some(_), Some(_)) => Err(usage(format!(
            "several members are named '{wanted}'; use an ID from 'quorate member list'"
        ))),
        (None, None, _) => Err(Failure::new(
            Exit::NotFound,
            format!("member '{wanted}' not found; see 'quorate member list'"),
        )),
    }
}

/// A cluster, through one of its members.
struct Cluster {
    channel: Admin,

    /// As they were when last asked for.
    members: Vec<Member>,
    timeout: Duration,
    printer: Printer,
}

impl Cluster {
    fn new(channel: Admin, members: Vec<Member>, connection: &Connection) -> Self {
        Self {
            channel,
            members,
            timeout: connection.request_timeout,
            printer: Printer::new(connection.output),
        }
    }

    async fn reach(connection: &Connection) -> Result<Self, Failure> {
        let reached = Self::try_reach(connection).await;
        reached.map_err(|unanswered| unanswered.failure)
    }

    async fn try_reach(connection: &Connection) -> Result<Self, Unanswered> {
        let timeout = connection.request_timeout;
        reach::try_each(connection, timeout, |channel| async {
            let members = list(&channel, true).await?;
            Ok(Self::new(channel, members, connection))
        })
        .await
    }

    /// The id of a member by its name or id.
    fn find(&self, wanted: &str) -> Result<u64, Failure> {
        find(
            self.members.iter().map(|member| (member.id, &*member.name)),
            wanted,
        )
    }

    /// Removes a member, and goes on with one that stays.
    async fn remove(&mut self, member: &str, connection: &Connection) -> Result<u64, Failure> {
        let id = self.find(member)?;
        let staying = self.members.iter().filter(|member| member.id != id);
        let staying = Connection {
            endpoints: staying
                .flat_map(|member| member.client_ur_ls.clone())
                .collect(),
            ..connection.clone()
        };
        // They may have addresses that hold among themselves only.
        if let Ok(staying) = Self::reach(&staying).await {
            *self = staying;
        }
        let removed = self.channel.member_remove(MemberRemoveRequest { id }).await;
        removed.map_err(|status| refused(&status))?;
        Ok(id)
    }

    async fn add(&mut self, peer_urls: &[PeerUrl], learner: bool) -> Result<(), Failure> {
        let request = MemberAddRequest {
            peer_ur_ls: texts(peer_urls),
            is_learner: learner,
        };
        let added = self.channel.member_add(request).await;
        let added = added.map_err(|status| refused(&status))?;
        self.show().await?;
        let id = added.member.map_or(0, |member| member.id);
        let others = self.members.iter().filter(|member| member.id != id);
        let started = others.filter(|member| !member.client_ur_ls.is_empty());
        let known = started.flat_map(|member| &member.peer_ur_ls).next();
        let known = known.map_or("HOST:PORT", |url| address::bare(url));
        let own: Vec<&str> = peer_urls.iter().map(PeerUrl::address).collect();
        let vote = if learner {
            format!("Once it has caught up, promote it with 'quorate member promote {id:x}'.")
        } else {
            "It becomes a voter once it has caught up.".to_owned()
        };
        self.tell(&format!(
            "Added {id:x}. Start it with this command, adding its --name, --listen-client and the other members' security flags:"
        ));
        self.tell(&format!(
            "  quorate serve --join {known} --listen-peer {}",
            own.join(",")
        ));
        self.tell(&vote);
        Ok(())
    }

    /// Prints the members after a change.
    async fn show(&mut self) -> Result<(), Failure> {
        let members = list(&self.channel, true).await;
        self.members = members.map_err(|error| Failure::new(Exit::Unavailable, error))?;
        self.print().await
    }

    /// Prints the members, and what their number risks.
    async fn print(&self) -> Result<(), Failure> {
        let status = self.channel.status(StatusRequest {});
        let (status, seen) = tokio::join!(
            timeout(self.timeout, status),
            member_statuses(self.channel.clone(), self.timeout / 2)
        );
        let status = status.ok().and_then(Result::ok);
        let leader = status.map_or(0, |status| status.leader);
        let rows = self.members.iter().map(|member| {
            let seen = seen.iter().flatten().find(|seen| seen.id == member.id);
            row(member, leader, seen.map(|seen| seen.responded))
        });
        let columns = [
            "id",
            "name",
            "role",
            "started",
            "peer_urls",
            "client_urls",
            "state",
        ];
        self.printer.rows(&columns, rows.collect())?;
        self.warn_of_unreachable_peers();
        let voters = self.members.iter().filter(|member| !member.is_learner);
        if let Some(advice) = voters::advice(voters.count()) {
            self.tell(&format!("Note: {advice}."));
        }
        Ok(())
    }

    fn warn_of_unreachable_peers(&self) {
        let is_local = |member: &Member| member.peer_ur_ls.iter().all(|url| address::is_local(url));
        let spans_machines = !self.members.iter().all(is_local);
        for member in &self.members {
            for url in &member.peer_ur_ls {
                if let Some(defect) = address::defect(url, spans_machines && is_local(member)) {
                    self.tell(&format!(
                        "Note: the peer URL {url} {defect}; correct it with 'quorate member update {:x} HOST:PORT'.",
                        member.id
                    ));
                }
            }
        }
    }

    /// Says something to a person, beside the output.
    fn tell(&self, text: &str) {
        if self.printer.format() == Format::Table {
            eprintln!("{}", printable(text, MAX_MESSAGE));
        }
    }
}

async fn list(channel: &Admin, linearizable: bool) -> Result<Vec<Member>, ServiceError> {
    let request = reach::exact_members(linearizable);
    Ok(channel.member_list(request).await?.members)
}

fn row(member: &Member, leader: u64, is_up: Option<bool>) -> Vec<Value> {
    let role = match member {
        member if member.id == leader => "leader",
        member if member.is_learner => "learner",
        _ => "voter",
    };
    let has_started = !member.client_ur_ls.is_empty();
    vec![
        format!("{:x}", member.id).into(),
        member.name.as_str().into(),
        role.into(),
        has_started.into(),
        member.peer_ur_ls.clone().into(),
        member.client_ur_ls.clone().into(),
        is_up.map(|is_up| if is_up { "up" } else { "down" }).into(),
    ]
}

fn texts(urls: &[PeerUrl]) -> Vec<String> {
    urls.iter().map(ToString::to_string).collect()
}

/// Why the cluster did not do it, and what helps.
fn refused(status: &ServiceError) -> Failure {
    if let Some(failure) = super::denied(status) {
        return failure;
    }
    let why = status.message();
    let next = match status.kind() {
        Kind::Rejected(EtcdError::NotEnoughStartedMembers) => {
            "start or remove the members that have not started yet"
        }
        Kind::Rejected(EtcdError::Unhealthy) => {
            "restart the unreachable voters first, or remove those that are permanently lost"
        }
        Kind::Rejected(EtcdError::LearnerNotReady) => {
            "wait for the learner to catch up, then retry"
        }
        Kind::Rejected(EtcdError::NotALearner) => "the member is already a voter, or is a proxy",
        Kind::Rejected(EtcdError::PeerUrlExists) => {
            "another member uses that address; see 'quorate member list'"
        }
        Kind::Rejected(EtcdError::BadTransferee) => "only a voter can become the leader",
        Kind::NoLeader => reach::QUORUM_ADVICE,
        Kind::TimedOut => {
            "the change may still take effect, but needs a quorum; check 'quorate status'"
        }
        _ => "check 'quorate member list', then retry",
    };
    let exit = match status.code() {
        ErrorCode::NotFound => Exit::NotFound,
        ErrorCode::Unavailable => Exit::Unavailable,
        ErrorCode::InvalidArgument => Exit::Usage,
        _ => Exit::Failed,
    };
    Failure::new(exit, format!("{why}; {next}"))
}
