//! `quorate slots`: which data nodes keep the registry, and changing that.

use std::cell::Cell;
use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::{ChangeSlotsRequest, NodeSighting, SlotTable, SlotsResponse};
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_base::readable::duration;
use quorate_server_diagnosis::SlotNode;
use serde_json::{Value, json};

use super::admin::{Signing, answer, reach};
use super::output::Printer;
use super::{Connection, Ending, member, progress, seconds_or_zero};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate slots
      Show how many slots each member holds, leads and is receiving
  quorate slots --wait
      After adding a data node, wait until rebalancing is complete
  quorate slots drain four --wait && quorate member remove four
      Move all slots off the member named four, then remove it

The service registry is sharded into 1024 slots. Each service hashes to one slot, and each slot is replicated \
on several data nodes.";

/// Between two looks while it waits.
const EVERY: Duration = Duration::from_millis(250);
/// Looks in a row that may find no server.
const MOST_MISSES: u32 = 40;

#[derive(Args, Debug)]
pub struct SlotsArguments {
    #[command(subcommand)]
    change: Option<SlotsCommand>,
    /// Wait until no slots are left to move, and show the progress
    #[arg(long, global = true)]
    wait: bool,
    /// Wait as with --wait, but exit with 8 after this long. The slots keep moving [default: no limit]
    #[arg(long, global = true, value_name = "DURATION", value_parser = seconds_or_zero)]
    timeout: Option<Duration>,
    /// Print one row per slot instead of one per member
    #[arg(long, global = true)]
    each: bool,
    #[command(flatten)]
    signing: Signing,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Subcommand)]
enum SlotsCommand {
    /// Move all slots off a data node
    Drain {
        /// Member name or hexadecimal ID
        member: String,
    },
    /// Undo a drain, so that the data node is assigned slots again
    Fill {
        /// Member name or hexadecimal ID
        member: String,
    },
    /// Set the number of replicas of each slot (3 in a new cluster)
    Replicas {
        /// Number of replicas, from 1 to 7
        count: u32,
    },
}

pub(super) async fn run(arguments: SlotsArguments) -> Ending<()> {
    let connection = &arguments.connection;
    let (admin, mut slots) = reach(connection).await?;
    if let Some(command) = &arguments.change {
        let find =
            |wanted| member::find(slots.members.iter().map(|one| (one.id, &*one.name)), wanted);
        let change = Some(match command {
            SlotsCommand::Drain { member } => Change::Drain(find(member)?),
            SlotsCommand::Fill { member } => Change::Fill(find(member)?),
            SlotsCommand::Replicas { count } => Change::Replicas(*count),
        });
        slots = answer(
            admin
                .change_slots(ChangeSlotsRequest {
                    change,
                    signature: Some(arguments.signing.into()),
                })
                .await,
        )?;
    }
    if arguments.wait || arguments.timeout.is_some() {
        slots = wait(connection, slots, arguments.timeout).await?;
    }
    let (table, members) = (slots.table.unwrap_or_default(), slots.members);
    eprintln!(
        "epoch {}: up to {} replicas, {} slots still to move",
        table.epoch, table.replicas, table.unsettled
    );
    let left = table.nodes.iter().filter(|node| !node.draining).count();
    if arguments.change.is_some() && left < table.replicas as usize {
        eprintln!(
            "quorate: each slot has only {left} of {} replicas; add data nodes",
            table.replicas
        );
    }
    let printer = Printer::new(connection.output);
    if arguments.each {
        let names = |ids: &[u64]| -> Value {
            let found = ids
                .iter()
                .filter_map(|id| members.iter().find(|member| member.id == *id));
            found.map(|member| &*member.name).collect()
        };
        let rows = table.slots.iter().enumerate();
        let rows = rows
            .map(|(number, slot)| vec![number.into(), names(&slot.holders), names(&slot.joining)]);
        printer.rows(&["slot", "holders", "joining"], rows.collect())
    } else {
        printer.rows(
            &COLUMNS,
            members.iter().map(|member| row(member, &table)).collect(),
        )
    }
}

/// Polls until no slots are left to move.
async fn wait(
    connection: &Connection,
    mut slots: SlotsResponse,
    timeout: Option<Duration>,
) -> Result<SlotsResponse, Failure> {
    let epoch = |slots: &SlotsResponse| slots.table.as_ref().map_or(0, |table| table.epoch);
    let (left, total) = (Cell::new(0u64), Cell::new(0u64));
    let polling = async {
        let mut misses = 0;
        loop {
            if let Some(table) = &slots.table {
                left.set(u64::from(table.unsettled));
                total.set(total.get().max(left.get()));
                if table.unsettled == 0 && slots.members.iter().all(|one| is_placed(one, table)) {
                    return Ok(slots);
                }
            }
            tokio::time::sleep(EVERY).await;
            // The move goes on while a server is restarted.
            match reach(connection).await {
                Ok((_, response)) => {
                    misses = 0;
                    // A server that lags may not know of the change yet.
                    if epoch(&response) >= epoch(&slots) {
                        slots = response;
                    }
                }
                Err(failure) if misses == MOST_MISSES => return Err(failure),
                Err(_) => misses += 1,
            }
        }
    };
    let describe = || match (left.get(), total.get()) {
        (0, _) => "waiting for a member to be placed".to_owned(),
        (left, total) => {
            let share = progress::share(total - left, total, &total.to_string());
            format!("moving slots: {share}, {left} left")
        }
    };
    let timeout = timeout.unwrap_or(Duration::MAX);
    let waited = tokio::time::timeout(timeout, progress::during(describe, polling)).await;
    waited.unwrap_or_else(|_| {
        Err(Failure::new(
            Exit::NotAcquired,
            format!(
                "{} slots are still to move after {} (timeout): wait longer with 'quorate slots --wait'; moves need \
                 a quorum and running data nodes, so check 'quorate status' if there is no progress",
                left.get(),
                duration(timeout)
            ),
        ))
    })
}

/// Whether the table has taken notice of a member, which may have just come.
fn is_placed(member: &NodeSighting, table: &SlotTable) -> bool {
    let capacity = table
        .nodes
        .iter()
        .find(|node| node.id == member.id)
        .map_or(0, |node| node.capacity);
    member.down_ms > 2_000
        || member
            .node
            .as_ref()
            .is_some_and(|said| said.capacity == capacity)
}

const COLUMNS: [&str; 10] = [
    "name",
    "id",
    "state",
    "zone",
    "capacity",
    "holds",
    "leads",
    "joining",
    "instances",
    "sessions",
];

fn row(member: &NodeSighting, table: &SlotTable) -> Vec<Value> {
    let fields = json!(SlotNode::of(member, table));
    COLUMNS.map(|column| fields[column].clone()).into()
}
