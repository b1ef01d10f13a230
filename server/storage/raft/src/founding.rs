//! Clusters that begin with a state: one that was restored from a snapshot, or that of a cluster that is lost.
//!
//! Such a state stands for the first entry of the new log, as if it had been received from another member: whoever
//! joins later gets it as a snapshot, because no log leads there.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use quorate_store::{AppliedMark, ApplyBatch, Store};
use quorate_wal::WalError;

use crate::config::{Founding, NodeConfig};
use crate::encoding::{self, AppliedState, Identity};
use crate::error::RaftFault;
use crate::fault::Fault;
use crate::log::{self, LogStore, Recovered};
use crate::machine::commands_of;
use crate::membership::Roll;
use crate::types::{EntryPayload, LeaderId, LogId, Member, Membership, StoredMembership};

/// The entry that the state stands for. Not 0, which stands for no snapshot.
const FIRST: u64 = 1;
/// Size of entries from which a transaction is full.
const BATCH_BYTES: usize = 4 << 20;

/// Founds a cluster on a restored state, which all founders have.
pub(crate) fn on_state(
    config: &NodeConfig,
    log: &LogStore,
    store: &Store,
) -> Result<AppliedState, RaftFault> {
    let members = match &config.founding {
        _ if !log.is_pristine() => {
            return Err(config.damaged_log("it has entries, but the store records no log position"));
        }
        Founding::Alone => BTreeMap::from([(config.member_id, config.member.clone())]),
        Founding::Together(members) => members.clone(),
        Founding::Joins => {
            return Err(RaftFault::InvalidConfig(
                "a restored snapshot bootstraps a new cluster; it cannot join an existing one"
                    .to_owned(),
            ));
        }
    };
    begin(config.cluster_id, store, members)
}

/// The membership in which all of `members` vote.
pub(crate) fn all_voting(members: BTreeMap<u64, Member>) -> Result<Membership, RaftFault> {
    let voters = vec![members.keys().copied().collect()];
    Membership::new(voters, members).map_err(|error| RaftFault::InvalidConfig(error.to_string()))
}

/// Puts the state at the beginning of a new cluster's log, durably.
fn begin(
    cluster_id: u64,
    store: &Store,
    members: BTreeMap<u64, Member>,
) -> Result<AppliedState, RaftFault> {
    let membership = all_voting(members)?;
    let nobody = LeaderId {
        term: 0,
        node_id: 0,
    };
    let first = Some(LogId::new(nobody, FIRST));
    let state = AppliedState {
        last_applied: first,
        roll: Arc::new(Roll {
            membership: StoredMembership::new(first, membership),
            removed: Vec::new(),
        }),
    };
    store.begin_log(AppliedMark {
        index: FIRST,
        raft_state: encoding::encode_applied(cluster_id, &state),
    })?;
    Ok(state)
}

/// The members a state knows, by id; none if it is not of any log.
///
/// # Errors
/// It does not read.
pub fn members_in(mark: &AppliedMark) -> Result<BTreeMap<u64, Member>, RaftFault> {
    let (_, state) = read(mark)?;
    let members = state.roll.membership.membership().nodes();
    Ok(members.map(|(&id, member)| (id, member.clone())).collect())
}

pub(crate) fn read(mark: &AppliedMark) -> Result<(Option<u64>, AppliedState), RaftFault> {
    encoding::decode_applied(&mark.raft_state).map_err(damaged_position)
}

pub(crate) fn damaged_position(why: impl std::fmt::Display) -> RaftFault {
    let what = format!("the store's position in the log: {why}");
    RaftFault::Damaged { what }
}

/// Makes what a member of a lost cluster has the beginning of a new one, which has this configuration's ids and no
/// other member. What is in the log is taken for committed: it may have been, and nobody is left to say.
///
/// If it is interrupted, call it again before [`Node::start`](crate::Node::start); once it is done that does nothing.
/// Blocks.
///
/// # Errors
/// Log or state can't be read or written.
pub fn rebuild_alone(config: &NodeConfig, lost: Identity, store: &Store) -> Result<(), RaftFault> {
    let mark = store.durable_applied();
    let (cluster_id, state) = read(&mark)?;
    // Without a checkpoint it is of no cluster yet, and all there is is in the log.
    if cluster_id.is_none_or(|id| id == lost.cluster_id) {
        let recovered = open_lost(config, lost)?;
        apply_rest(&recovered, store, state, lost.cluster_id)?;
        store.mark_recovered()?;
        let members = BTreeMap::from([(config.member_id, config.member.clone())]);
        begin(config.cluster_id, store, members)?;
    }
    // The state is the new cluster's now. Its log may have begun; the lost one's is worth nothing any more.
    let (log, doomed) = (&config.wal_dir, config.wal_dir.with_extension("lost"));
    if log.exists() && !doomed.exists() && is_of(config, lost)? {
        rename(log, &doomed).map_err(|error| failed("rename", log, error))?;
    }
    if doomed.exists() {
        fs::remove_dir_all(&doomed).map_err(|error| failed("remove", &doomed, error))?;
    }
    Ok(())
}

/// Durably, so that it is there whole or not at all.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    from.parent()
        .map_or(Ok(()), |parent| fs::File::open(parent)?.sync_all())
}

pub(crate) fn failed(action: &'static str, path: &Path, source: io::Error) -> RaftFault {
    RaftFault::Log(WalError::Io {
        action,
        path: path.to_owned(),
        source: Arc::new(source),
    })
}

fn open_lost(config: &NodeConfig, lost: Identity) -> Result<Recovered, RaftFault> {
    let mut config = config.clone();
    (config.cluster_id, config.member_id) = (lost.cluster_id, lost.member_id);
    log::open(log::directory(&config.wal_dir)?, &config)
}

/// Whether the log is still the lost cluster's.
fn is_of(config: &NodeConfig, lost: Identity) -> Result<bool, RaftFault> {
    match open_lost(config, lost) {
        Ok(_) => Ok(true),
        Err(RaftFault::Foreign { found, .. }) if found == config.identity() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Applies what the log has and the state has not.
fn apply_rest(
    log: &Recovered,
    store: &Store,
    mut state: AppliedState,
    cluster_id: u64,
) -> Result<(), RaftFault> {
    let end = log.last_log_id().map_or(0, |id| id.index + 1);
    let mut next = state
        .last_applied
        .map_or(log.first(), |applied| applied.index + 1);
    while next < end {
        let (mut commands, mut bytes) = (Vec::new(), 0);
        while next < end && bytes < BATCH_BYTES {
            let missing = || Fault::Damaged(format!("log entry {next} is missing"));
            let entry = log.read(next)?.ok_or_else(missing)?;
            state.last_applied = Some(entry.log_id);
            if let EntryPayload::Normal(payload) = entry.payload {
                bytes += payload.encoded().len();
                commands.extend(commands_of(entry.log_id, payload, false)?);
            }
            next += 1;
        }
        let mark = AppliedMark {
            index: next - 1,
            raft_state: encoding::encode_applied(cluster_id, &state),
        };
        store.apply(ApplyBatch { commands, mark })?;
    }
    store.checkpoint()?;
    Ok(())
}
