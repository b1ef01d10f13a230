//! `quorate resize`: drains and removes the members of numbered groups that are beyond a count.
//!
//! Each round reads the cluster's state and takes the next step, so an interrupted run can simply be repeated.

mod plan;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use quorate_proto::etcdserverpb::{MemberRemoveRequest, RangeRequest};
use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::{ChangeSlotsRequest, Signature, SlotsRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::group;
use quorate_server_base::service_error::ServiceError;
use quorate_types::input;
use tokio::time::{Instant, sleep, timeout};

use self::plan::{Group, State, Step};
use super::admin::Signing;
use super::{Connection, Ending, reach, seconds, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate resize node=3
      Drain and remove the members node-3, node-4 and so on; keep node-0, node-1 and node-2
  quorate resize node=5 node-data=0
      Let node-3 and node-4 join again, and remove all members named node-data-NUMBER

Run it before a supervisor stops the surplus servers, with --endpoints of members that stay. It starts no servers. \
When a group shrinks, its size is recorded in the key /_quorate/group-size/GROUP, and a server with \
--join-or-bootstrap does not join while its number is beyond that size.

The command is safe to repeat. If there is nothing to change, it succeeds even without a quorum. It prints only its \
progress, on stderr. It exits with 6 if none of the groups exists, and with 8 at the timeout.";

/// Pause while slots move, or after an error.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Args, Debug)]
pub struct ResizeArguments {
    /// How many of the members named GROUP-0, GROUP-1 and so on to keep
    #[arg(required = true, value_name = "GROUP=COUNT", value_parser = group_size)]
    groups: Vec<(String, u32)>,
    /// Comma-separated counts that are deployed now. Surplus servers that have not joined yet are then kept out too,
    /// and if no count changes, the command succeeds even when no server is reachable
    #[arg(long, value_name = "GROUP=COUNT", value_delimiter = ',', value_parser = group_size)]
    from: Vec<(String, u32)>,
    /// How long all drains and removals may take
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = seconds)]
    timeout: Duration,
    #[command(flatten)]
    signing: Signing,
    #[command(flatten)]
    connection: Connection,
}

fn group_size(text: &str) -> Result<(String, u32), String> {
    match text.split_once('=') {
        Some((name, count)) if !input::trim(name).is_empty() => {
            let count = input::count(count).map_err(|error| error.to_string())?;
            Ok((input::trim(name).to_owned(), count))
        }
        _ => Err("expected GROUP=COUNT, such as node=3".to_owned()),
    }
}

pub(super) async fn run(arguments: ResizeArguments) -> Ending<()> {
    let mut sizes = BTreeMap::new();
    for (name, size) in arguments.groups {
        if sizes.insert(name.clone(), size).is_some() {
            let why = format!("the group '{name}' is given twice; give each group one count");
            return Err(usage(why));
        }
    }
    let deployed = arguments.from.into_iter().collect();
    let signature = arguments.signing.into();
    let resizing = to_sizes(&arguments.connection, sizes, deployed, signature);
    match timeout(arguments.timeout, resizing).await {
        Ok(finished) => finished,
        Err(_) => Err(Failure::new(
            Exit::NotAcquired,
            format!(
                "the resize did not finish within {:?}; check 'quorate status', then repeat it, or run it with the \
                 old counts to cancel the drains",
                arguments.timeout
            ),
        )),
    }
}

/// Resizes groups for a supervisor, however long that takes. Safe to cancel. `deployed` is as `--from`.
///
/// # Errors
/// The sizes would leave the cluster unusable, no group exists, or the user lacks the rights.
pub async fn to_sizes(
    connection: &Connection,
    sizes: BTreeMap<String, u32>,
    deployed: BTreeMap<String, u32>,
    signature: Signature,
) -> Result<(), Failure> {
    let mut resize = Resize {
        sizes,
        deployed,
        connection: connection.clone(),
        signature,
        progress: String::new(),
    };
    Box::pin(resize.finish()).await
}

struct Resize {
    sizes: BTreeMap<String, u32>,
    deployed: BTreeMap<String, u32>,
    connection: Connection,
    signature: Signature,
    /// The last line of progress.
    progress: String,
}

impl Resize {
    async fn finish(&mut self) -> Result<(), Failure> {
        let request_timeout = self.connection.request_timeout;
        let mut had_quorum = Instant::now();
        loop {
            let (channel, state) = match self.read(true).await {
                Ok(read) => read,
                Err(failure) if failure.exit() != Exit::Unavailable => return Err(failure),
                Err(failure) => {
                    // An election is waited for, because one member's view can be out of date.
                    if had_quorum.elapsed() > request_timeout && self.is_done_without_quorum().await
                    {
                        warn("no quorum is reachable, but there is no known change to make");
                        return Ok(());
                    }
                    self.pause(format!("waiting: {failure}")).await;
                    continue;
                }
            };
            had_quorum = Instant::now();
            if state.knows_no_group() {
                let names: Vec<_> = self
                    .sizes
                    .keys()
                    .map(|name| format!("{name}-NUMBER"))
                    .collect();
                let why = format!(
                    "no member is named {}; see 'quorate member list'",
                    names.join(" or ")
                );
                return Err(Failure::new(Exit::NotFound, why));
            }
            let step = state.next_step();
            let step = step.map_err(usage)?;
            if step == Step::Done {
                self.report("done: no member is beyond the counts".to_owned());
                return Ok(());
            }
            match timeout(request_timeout, self.take(&step, channel)).await {
                Ok(Ok(())) if matches!(step, Step::Wait(_)) => self.pause(step.to_string()).await,
                Ok(Ok(())) => self.report(step.to_string()),
                Ok(Err(status)) => {
                    if let Some(failure) = super::denied(&status) {
                        return Err(failure);
                    }
                    self.pause(format!("{step}: {}; retrying", status.message()))
                        .await
                }
                Err(_) => self.pause(format!("{step}: no response; retrying")).await,
            }
        }
    }

    /// A deployment with the same counts may be the repair of a broken cluster, so it must not depend on that cluster.
    async fn is_done_without_quorum(&self) -> bool {
        match self.read(false).await {
            Ok((_, state)) => state.next_step() == Ok(Step::Done),
            Err(_) => self.sizes == self.deployed,
        }
    }

    async fn read(&self, linearizable: bool) -> Result<(Admin, State), Failure> {
        reach::first(&self.connection, |channel| async move {
            let state = self.read_from(&channel, linearizable).await;
            Ok((channel, state?))
        })
        .await
    }

    async fn read_from(&self, channel: &Admin, linearizable: bool) -> Result<State, ServiceError> {
        let mut groups = BTreeMap::new();
        for (name, &wanted) in &self.sizes {
            let request = RangeRequest {
                serializable: !linearizable,
                ..group::size_request(name)
            };
            let found = channel.range(request).await?;
            let group = Group {
                wanted,
                deployed: self.deployed.get(name).copied(),
                recorded: group::size_in(&found),
            };
            groups.insert(name.clone(), group);
        }
        let members = channel
            .member_list(reach::exact_members(linearizable))
            .await?;
        let slots = channel.slots(SlotsRequest {}).await?;
        Ok(State {
            groups,
            members: members.members,
            table: slots.table.unwrap_or_default(),
            nodes: slots.members,
        })
    }

    async fn take(&self, step: &Step<'_>, channel: Admin) -> Result<(), ServiceError> {
        let change = match *step {
            Step::Done | Step::Wait(_) => return Ok(()),
            Step::Record(name, size) => {
                let request = group::set_size_request(name, size);
                return channel.put(request).await.map(drop);
            }
            Step::Remove(member) => {
                let request = MemberRemoveRequest { id: member.id };
                return channel.member_remove(request).await.map(drop);
            }
            Step::Drain(member) => Change::Drain(member.id),
            Step::Fill(member) => Change::Fill(member.id),
        };
        let request = ChangeSlotsRequest {
            change: Some(change),
            signature: Some(self.signature.clone()),
        };
        channel.change_slots(request).await.map(drop)
    }

    fn report(&mut self, progress: String) {
        if progress != self.progress {
            warn(&progress);
            self.progress = progress;
        }
    }

    async fn pause(&mut self, progress: String) {
        self.report(progress);
        sleep(RETRY_INTERVAL).await;
    }
}
