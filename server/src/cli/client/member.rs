//! `quorate member`: who is in the cluster, and changing that while it runs. Over etcd's own calls, so it works with an
//! etcd, too.

use clap::{Args, Subcommand};
use quorate_proto::etcdserverpb::cluster_client::ClusterClient;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::{
    Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest, MoveLeaderRequest, StatusRequest,
};
use serde_json::Value;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::output::{Format, Printer};
use super::{Connection, Ending, reach};
use crate::config::PeerUrl;
use crate::failure::{Exit, Failure};
use crate::voters;

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate member list
  quorate serve --join 10.0.0.1:2380 --listen-peer 10.0.0.4:2380 --listen-client 10.0.0.4:2379
      The simplest way to add a member: it asks for that itself
  quorate member add 10.0.0.4:2380
      Add it first, and start it then
  quorate member replace node-2 10.0.0.5:2380
      Remove one that is lost, and add another in its place
  quorate member lead node-3";

#[derive(Args, Debug)]
pub(crate) struct MemberArguments {
    #[command(subcommand)]
    command: MemberCommand,
}

#[derive(Debug, Subcommand)]
enum MemberCommand {
    /// List the members
    List {
        #[command(flatten)]
        connection: Connection,
    },
    /// Add a member that is to be started; it votes once it has caught up
    Add {
        /// Where the other members will reach it
        #[arg(required = true, value_name = "HOST:PORT")]
        peer_urls: Vec<PeerUrl>,
        /// Leave it without a vote until it is promoted
        #[arg(long)]
        learner: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove a member for good: it stops, and can't come back with the data it has
    Remove {
        /// Its name or id
        member: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Tell the others where they reach a member that has moved
    Update {
        /// Its name or id
        member: String,
        /// Where they reach it now
        #[arg(required = true, value_name = "HOST:PORT")]
        peer_urls: Vec<PeerUrl>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove a member, and add another in its place
    Replace {
        /// The name or id of the one that goes
        member: String,
        /// Where the other members will reach the new one
        #[arg(required = true, value_name = "HOST:PORT")]
        peer_urls: Vec<PeerUrl>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Give a learner a vote
    Promote {
        /// Its name or id
        member: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Have a member lead
    Lead {
        /// Its name or id
        member: String,
        #[command(flatten)]
        connection: Connection,
    },
}

pub(super) async fn run(arguments: MemberArguments) -> Ending {
    match arguments.command {
        MemberCommand::List { connection } => {
            Cluster::reach(&connection).await?.show().await?;
        }
        MemberCommand::Add {
            peer_urls,
            learner,
            connection,
        } => {
            let mut cluster = Cluster::reach(&connection).await?;
            cluster.add(&peer_urls, learner).await?;
        }
        MemberCommand::Remove { member, connection } => {
            let mut cluster = Cluster::reach(&connection).await?;
            let id = cluster.remove(&member, &connection).await?;
            cluster.show().await?;
            cluster.tell(&format!(
                "Removed {id:x}. It stops when it hears of it; its data directory is of no more use."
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
            let updated = cluster.calls.member_update(request).await;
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
        MemberCommand::Promote { member, connection } => {
            let mut cluster = Cluster::reach(&connection).await?;
            let id = cluster.find(&member)?;
            let promoted = cluster.calls.member_promote(MemberPromoteRequest { id });
            promoted.await.map_err(|status| refused(&status))?;
            cluster.show().await?;
        }
        MemberCommand::Lead { member, connection } => {
            let mut cluster = Cluster::reach(&connection).await?;
            let target_id = cluster.find(&member)?;
            let moved = MaintenanceClient::new(cluster.channel.clone())
                .move_leader(MoveLeaderRequest { target_id })
                .await;
            moved.map_err(|status| refused(&status))?;
            cluster.show().await?;
        }
    }
    Ok(0.into())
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
        (None, Some(_), Some(_)) => Err(Failure::new(
            Exit::Usage,
            format!("several members are called '{wanted}'; name its id ('quorate member list')"),
        )),
        (None, None, _) => Err(Failure::new(
            Exit::NotFound,
            format!("there is no member '{wanted}'; 'quorate member list' shows them"),
        )),
    }
}

/// A cluster, through one of its members.
struct Cluster {
    channel: Channel,
    calls: ClusterClient<Channel>,
    /// As they were when last asked for.
    members: Vec<Member>,
    printer: Printer,
}

impl Cluster {
    async fn reach(connection: &Connection) -> Result<Self, Failure> {
        let timeout = connection.request_timeout;
        let (channel, members) = reach::first(&connection.endpoints, timeout, |channel| async {
            let members = list(&channel).await?;
            Ok((channel, members))
        })
        .await?;
        Ok(Self {
            calls: ClusterClient::new(channel.clone()),
            channel,
            members,
            printer: Printer::new(connection.output),
        })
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
        let removed = self.calls.member_remove(MemberRemoveRequest { id }).await;
        removed.map_err(|status| refused(&status))?;
        Ok(id)
    }

    async fn add(&mut self, peer_urls: &[PeerUrl], learner: bool) -> Result<(), Failure> {
        let request = MemberAddRequest {
            peer_ur_ls: texts(peer_urls),
            is_learner: learner,
        };
        let added = self.calls.member_add(request).await;
        let added = added.map_err(|status| refused(&status))?.into_inner();
        self.show().await?;
        let id = added.member.map_or(0, |member| member.id);
        let others = self.members.iter().filter(|member| member.id != id);
        let started = others.filter(|member| !member.client_ur_ls.is_empty());
        let known = started.flat_map(|member| &member.peer_ur_ls).next();
        let known = known.map_or("HOST:PORT", |url| url.trim_start_matches("http://"));
        let own: Vec<&str> = peer_urls.iter().map(PeerUrl::address).collect();
        let vote = if learner {
            format!("'quorate member promote {id:x}' gives it a vote once it has caught up.")
        } else {
            "It votes once it has caught up.".to_owned()
        };
        self.tell(&format!(
            "Added {id:x}. Start it there, with its --name and --listen-client:\n  \
             quorate serve --join {known} --listen-peer {}\n{vote}",
            own.join(",")
        ));
        Ok(())
    }

    /// Prints the members, and what their number risks.
    async fn show(&mut self) -> Result<(), Failure> {
        let mut maintenance = MaintenanceClient::new(self.channel.clone());
        let status = maintenance.status(StatusRequest {}).await;
        let leader = status.map_or(0, |status| status.into_inner().leader);
        let members = list(&self.channel).await;
        self.members = members.map_err(|error| Failure::new(Exit::Unavailable, error))?;
        let rows = self.members.iter().map(|member| row(member, leader));
        let columns = ["id", "name", "role", "started", "peer_urls", "client_urls"];
        self.printer.rows(&columns, rows.collect())?;
        let voters = self.members.iter().filter(|member| !member.is_learner);
        if let Some(advice) = voters::advice(voters.count()) {
            self.tell(&format!("Note: {advice}."));
        }
        Ok(())
    }

    /// Says something to a person, beside the output.
    fn tell(&self, text: &str) {
        if self.printer.format() == Format::Table {
            eprintln!("{text}");
        }
    }
}

async fn list(channel: &Channel) -> Result<Vec<Member>, String> {
    let request = MemberListRequest { linearizable: true };
    let listed = ClusterClient::new(channel.clone())
        .member_list(request)
        .await;
    let listed = listed.map_err(|status| status.message().to_owned())?;
    Ok(listed.into_inner().members)
}

fn row(member: &Member, leader: u64) -> Vec<Value> {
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
    ]
}

fn texts(urls: &[PeerUrl]) -> Vec<String> {
    urls.iter().map(ToString::to_string).collect()
}

/// Why the cluster did not do it, and what helps.
fn refused(status: &Status) -> Failure {
    let why = status.message();
    let next = [
        (
            "not enough started",
            "start the members that were not started yet, or remove those",
        ),
        (
            "unhealthy",
            "bring the other voters back first, or remove those that are lost",
        ),
        ("in sync", "wait until it has caught up, and try again"),
        ("promote a learner", "it votes already, or is a proxy"),
        (
            "Peer URLs",
            "another member has that address: see 'quorate member list'",
        ),
        ("bad leader", "only a member that votes can lead"),
    ];
    let next = next.iter().find(|(part, _)| why.contains(part));
    let next = next.map_or("see 'quorate member list', and try again", |(_, next)| next);
    let exit = match status.code() {
        Code::NotFound => Exit::NotFound,
        Code::Unavailable => Exit::Unavailable,
        Code::InvalidArgument => Exit::Usage,
        _ => Exit::Failed,
    };
    Failure::new(exit, format!("{why}; {next}"))
}
