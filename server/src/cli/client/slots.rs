//! `quorate slots`: which data nodes keep the registry, and changing that.

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_proto::v1::change_slots_request::Change;
use quorate_proto::v1::{ChangeSlotsRequest, NodeSighting, SlotTable, SlotsResponse};
use serde_json::Value;

use super::admin::{Signing, answer, reach};
use super::output::Printer;
use super::{Connection, Ending, member};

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
pub(crate) struct SlotsArguments {
    #[command(subcommand)]
    change: Option<SlotsCommand>,
    /// Print progress until no slots are left to move
    #[arg(long, global = true)]
    wait: bool,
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

pub(super) async fn run(arguments: SlotsArguments) -> Ending {
    let connection = &arguments.connection;
    let (mut admin, mut slots) = reach(connection).await?;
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
    let (mut told, mut misses) = (None, 0);
    let (table, members) = loop {
        let SlotsResponse { table, members } = slots;
        let table = table.unwrap_or_default();
        let SlotTable {
            epoch,
            replicas,
            unsettled,
            ..
        } = table;
        if told < Some(epoch) {
            told = Some(epoch);
            eprintln!("epoch {epoch}: up to {replicas} replicas, {unsettled} slots still to move");
        }
        let is_settled = unsettled == 0 && members.iter().all(|member| is_placed(member, &table));
        if !arguments.wait || (is_settled && told == Some(epoch)) {
            break (table, members);
        }
        tokio::time::sleep(EVERY).await;
        // The move goes on while a server is restarted.
        slots = match reach(connection).await {
            Ok((_, slots)) => {
                misses = 0;
                slots
            }
            Err(failure) if misses == MOST_MISSES => return Err(failure),
            Err(_) => {
                misses += 1;
                SlotsResponse {
                    table: Some(table),
                    members,
                }
            }
        };
    };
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
        printer.rows(&["slot", "holders", "joining"], rows.collect())?;
    } else {
        printer.rows(
            &COLUMNS,
            members.iter().map(|member| row(member, &table)).collect(),
        )?;
    }
    Ok(0.into())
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
    let data = table.nodes.iter().find(|node| node.id == member.id);
    let (id, slots) = (&member.id, || table.slots.iter());
    let holds = slots().filter(|slot| slot.holders.contains(id)).count();
    let said = member.node.as_ref().filter(|_| member.down_ms == 0);
    let state = match data {
        _ if said.is_none() => "down",
        Some(node) if node.draining && holds > 0 => "draining",
        Some(node) if node.draining => "drained",
        _ => "up",
    };
    vec![
        member.name.as_str().into(),
        format!("{id:x}").into(),
        state.into(),
        data.map(|node| &*node.zone)
            .filter(|zone| !zone.is_empty())
            .into(),
        data.map(|node| node.capacity).into(),
        holds.into(),
        slots()
            .filter(|slot| slot.holders.first() == Some(id))
            .count()
            .into(),
        slots()
            .filter(|slot| slot.joining.contains(id))
            .count()
            .into(),
        said.map(|node| node.instances).into(),
        said.map(|node| node.sessions).into(),
    ]
}
