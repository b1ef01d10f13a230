//! Starting: opens log and state, checks that they fit, and brings the parts up in order.

use crate::aside::Aside;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::metrics::WaitError;
use openraft::{ChangeMembers, ServerState};
use parking_lot::Mutex;
use quorate_store::Store;
use quorate_wal::Disk;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::{Inner, Threads};
use crate::barrier::{self, Barrier};
use crate::config::{Founding, NodeConfig};
use crate::consensus_thread::ConsensusThread;
use crate::encoding::AppliedState;
use crate::error::RaftFault;
use crate::fault::{Fault, FaultCell};
use crate::founding;
use crate::leadership::{self, Leadership};
use crate::log::{self, LogStore};
use crate::machine::{Applier, ApplierThread, ApplyQueue, Machine};
use crate::membership::{self, Asker, Changer, Presence, Removal};
use crate::network::Network;
use crate::peers::{Attentive, Peers};
use crate::propose::{self, Backlog, Proposer};
use crate::routing::Route;
use crate::trim;
use crate::types::Raft;
use crate::vigil::{self, Contact, Evidence, Failover, Silence};

/// How long a single voter may take to elect itself. It needs a few writes to the log.
const ELECTED_WITHIN: Duration = Duration::from_secs(30);

/// See [`Node::start`](super::Node::start).
pub(super) fn start(
    disk: Arc<dyn Disk>,
    config: NodeConfig,
    store: Store,
    peers: Arc<dyn Peers>,
    thread: ConsensusThread,
) -> Result<Inner, RaftFault> {
    let (applier, setup) = recover(disk, config, store, peers)?;
    let threads = Threads {
        consensus: thread,
        _applier: ApplierThread::start(applier)?,
    };
    let inner = threads.consensus.set_up(setup)?;
    *inner.threads.lock() = Some(threads);
    Ok(inner)
}

/// Opens what is stored. Returns the applier, and what starts consensus once that is at work.
pub(super) fn recover(
    disk: Arc<dyn Disk>,
    config: NodeConfig,
    store: Store,
    peers: Arc<dyn Peers>,
) -> Result<(Applier, impl Future<Output = Result<Inner, RaftFault>>), RaftFault> {
    let raft_config = Arc::new(config.openraft()?);
    let removal = Removal::default();
    let peers: Arc<dyn Peers> = Arc::new(Attentive {
        peers,
        removal: removal.clone(),
    });
    let contact = Contact::new();
    let fault = FaultCell::default();
    let leadership = Arc::new(Leadership::new(config.member_id));
    let recovered = log::open(disk, &config)?;
    let state = applied_state(&config, &store)?;
    let log = LogStore::new(
        recovered,
        config.identity(),
        config.limits.log.clone(),
        Arc::clone(&leadership),
        fault.clone(),
    );
    let state = if state.last_applied.is_none() && !store.is_pristine() {
        founding::on_state(&config, &log, &store)?
    } else {
        state
    };
    check_fit(&config, &log, &state, store.received_up_to())?;
    let is_new = log.is_pristine() && state.last_applied.is_none();
    if let Founding::Together(members) = &config.founding
        && is_new
    {
        log.found(founding::all_voting(members.clone())?)?;
    }
    let queue = ApplyQueue::new(config.limits.apply.clone());
    let (applied_sender, applied) = watch::channel(state.last_applied.map(|id| id.index));
    let (durable_sender, durable) = watch::channel(state.clone());
    let (rolls_sender, rolls) = watch::channel(Arc::clone(&state.roll));
    let applier = Applier {
        store: store.clone(),
        log: log.clone(),
        queue: Arc::clone(&queue),
        limits: config.limits.apply.clone(),
        cluster_id: config.cluster_id,
        fault: fault.clone(),
        state,
        rolls: rolls_sender,
        applied: applied_sender,
        durable: durable_sender,
        dirty: None,
        // A compaction may have been under way when it stopped.
        compacting: true,
    };
    let machine = Machine::new(Arc::clone(&queue), durable.clone());
    let setup = async move {
        let receivers = log.receivers();
        let backlog = Backlog::default();
        let network = Network {
            peers: Arc::clone(&peers),
            store: store.clone(),
            leadership: Arc::clone(&leadership),
            receivers: receivers.clone(),
            backlog: backlog.clone(),
            append_within: config.timing.patience(),
        };
        let raft = Raft::build(config.member_id, raft_config, network, log.clone(), machine)
            .await
            .map_err(|error| failed(&fault, &error))?;
        // Building has queued the committed entries behind the checkpoint. Nothing is served from an older state.
        let replayed = Machine::drain(&queue).await;
        replayed.map_err(|error| failed(&fault, &error))?;
        let (route, routing) = watch::channel(Route::Nowhere);
        let parts = barrier::Parts {
            log: log.clone(),
            leadership: Arc::clone(&leadership),
            routing: routing.clone(),
            peers: Arc::clone(&peers),
            applied: applied.clone(),
            fault: fault.clone(),
            lease_reads: config.lease_reads,
        };
        let barrier = Barrier::new(parts, Handle::current(), config.timing.answer);
        let evidence = Evidence::default();
        let proposer = Proposer::new(
            propose::Parts {
                backlog,
                evidence: evidence.clone(),
                raft: raft.clone(),
                runtime: Handle::current(),
                routing: routing.clone(),
                peers: Arc::clone(&peers),
                applied: applied.clone(),
                fault: fault.clone(),
            },
            &config,
        );
        let changer = Changer::new(membership::Parts {
            raft: raft.clone(),
            runtime: Handle::current(),
            member_id: config.member_id,
            barrier: barrier.clone(),
            routing: routing.clone(),
            rolls: rolls.clone(),
            most_learners: config.limits.learners,
            patience: config.timing.patience(),
            answer_within: config.timing.answer,
        });
        let asker = Asker {
            changer: changer.clone(),
            peers: Arc::clone(&peers),
            routing: routing.clone(),
            member_id: config.member_id,
            applied: applied.clone(),
            answer_within: config.timing.answer,
        };
        run(&config, &raft, &log, &leadership, &fault).await?;
        let aside = Aside::default();
        tokio::spawn(leadership::follow(
            raft.clone(),
            store.clone(),
            applied.clone(),
            Arc::clone(&leadership),
            route,
            contact.clone(),
            aside.route(),
        ));
        tokio::spawn(trim::follow(raft.clone(), log.clone(), receivers, durable));
        let timing = &config.timing;
        tokio::spawn(vigil::campaign(
            raft.clone(),
            contact.clone(),
            timing.clone(),
        ));
        let failover = Failover {
            raft: raft.clone(),
            member_id: config.member_id,
            log: log.clone(),
            peers: Arc::clone(&peers),
            contact: contact.clone(),
            evidence: evidence.clone(),
            silence: Silence {
                raft: raft.clone(),
                member_id: config.member_id,
                peers: Arc::clone(&peers),
                contact: contact.clone(),
                timing: timing.clone(),
                times: Arc::default(),
            },
            aside: aside.route(),
            timing: timing.clone(),
        };
        tokio::spawn(failover.run(routing.clone()));
        let disks = [config.log_timer.clone(), config.store_timer.clone()];
        tokio::spawn(vigil::beat(
            raft.clone(),
            contact.clone(),
            timing.clone(),
            disks,
        ));
        tokio::spawn(report_end(raft.clone(), fault.clone()));
        tokio::spawn(membership::follow_links(
            raft.clone(),
            config.member_id,
            Arc::clone(&peers),
        ));
        tokio::spawn(membership::steward(
            changer.clone(),
            rolls.clone(),
            routing.clone(),
            config.promotes,
        ));
        let presence = Presence {
            raft: raft.clone(),
            member_id: config.member_id,
            member: config.member.clone(),
            peers,
            changer,
            routing: routing.clone(),
            contact: contact.clone(),
            patience: config.timing.patience(),
        };
        tokio::spawn(presence.keep());
        if leadership.is_sole_voter() {
            tokio::select! {
                () = leadership.until_ready() => {}
                fault = fault.wait() => return Err(RaftFault::Failed(fault)),
            }
        }
        Ok(Inner {
            config,
            store,
            raft,
            log,
            leadership,
            proposer,
            barrier,
            routing,
            asker,
            contact,
            evidence,
            callers: Mutex::default(),
            aside,
            removal,
            rolls,
            queue,
            applied,
            fault,
            threads: Mutex::default(),
        })
    };
    Ok((applier, setup))
}

/// What the store says of where it is in the log.
fn applied_state(config: &NodeConfig, store: &Store) -> Result<AppliedState, RaftFault> {
    let (cluster_id, state) = founding::read(&store.durable_applied())?;
    match cluster_id {
        Some(found) if found != config.cluster_id => Err(founding::damaged_position(format!(
            "it belongs to cluster {found:x}, but this is cluster {:x}",
            config.cluster_id
        ))),
        _ => Ok(state),
    }
}

/// Refuses a log and a state that are not of one history: going on would lose or invent data.
///
/// A state that came as a snapshot, up to entry `received`, may be ahead of the log until the log knows of it.
fn check_fit(
    config: &NodeConfig,
    log: &LogStore,
    state: &AppliedState,
    received: u64,
) -> Result<(), RaftFault> {
    let applied = state.last_applied.map(|id| id.index);
    if received != 0 && applied == Some(received) {
        return Ok(());
    }
    if let Some(applied) = applied
        && log.is_pristine()
    {
        return Err(config.damaged_log(&format!(
            "it is empty, but the store has applied {applied} entries"
        )));
    }
    let last = log.last_log_id().map(|id| id.index);
    if last < applied {
        return Err(config.damaged_log(&format!(
            "it ends before entry {}, which the store has applied",
            applied.unwrap_or_default(),
        )));
    }
    if let Some(purged) = log.purged()
        && applied.is_none_or(|applied| applied < purged.index)
    {
        return Err(config.damaged_log(&format!(
            "it starts after entry {}, but the store has only applied up to {}",
            purged.index,
            applied.map_or("none".to_owned(), |index| format!("entry {index}")),
        )));
    }
    Ok(())
}

/// Starts consensus; founds the cluster if there is none; a single voter is elected at once. Others come to it by
/// and by.
async fn run(
    config: &NodeConfig,
    raft: &Raft,
    log: &LogStore,
    leadership: &Leadership,
    fault: &FaultCell,
) -> Result<(), RaftFault> {
    let is_new = log.is_pristine();
    raft.run();
    if is_new {
        if config.founding != Founding::Alone {
            return Ok(());
        }
        let members = BTreeMap::from([(config.member_id, config.member.clone())]);
        // It elects itself with that.
        raft.initialize(members)
            .await
            .map_err(|error| failed(fault, &error))?;
    } else {
        let membership = raft
            .with_raft_state(|state| state.membership_state.effective().membership().clone())
            .await
            .map_err(|error| failed(fault, &error))?;
        leadership.membership_changes(&membership);
        if !leadership.is_sole_voter() {
            return Ok(());
        }
        // No one else can win, so there is no reason to wait for an election timeout.
        raft.trigger()
            .elect(false)
            .await
            .map_err(|error| failed(fault, &error))?;
    }
    let elected = raft
        .wait(Some(ELECTED_WITHIN))
        .state(ServerState::Leader, "a single voter elects itself")
        .await
        .map_err(|error| no_leader(fault, &error))?;
    let known = elected.membership_config.membership();
    if known.get_node(&config.member_id) != Some(&config.member) {
        // It was started with another name or other addresses than last time. A change of the membership needs
        // the new term's first entry to be committed.
        let leader = Some(elected.vote.leader_id);
        raft.wait(Some(ELECTED_WITHIN))
            .metrics(
                |metrics| metrics.last_applied.map(|id| id.leader_id) >= leader,
                "the first entry of the term is committed",
            )
            .await
            .map_err(|error| no_leader(fault, &error))?;
        let members = BTreeMap::from([(config.member_id, config.member.clone())]);
        raft.change_membership(ChangeMembers::SetNodes(members), false)
            .await
            .map_err(|error| failed(fault, &error))?;
    }
    Ok(())
}

/// Why waiting for a leader that can act has ended.
fn no_leader(fault: &FaultCell, error: &WaitError) -> RaftFault {
    match error {
        WaitError::Timeout(..) => RaftFault::NoLeader(ELECTED_WITHIN),
        WaitError::ShuttingDown => failed(fault, error),
    }
}

/// The fault behind a failure, or the failure itself if nothing else is known.
fn failed(fault: &FaultCell, error: &dyn std::fmt::Display) -> RaftFault {
    let first = fault.get();
    RaftFault::Failed(first.unwrap_or_else(|| Fault::Consensus(error.to_string())))
}

/// Reports it if consensus ends by itself, by an error or by a panic.
async fn report_end(raft: Raft, fault: FaultCell) {
    let mut metrics = raft.metrics();
    loop {
        let ended = metrics.borrow_and_update().running_state.clone();
        match ended {
            Ok(()) => {}
            Err(Fatal::Stopped) => return,
            Err(error) => return fault.report(Fault::Consensus(error.to_string())),
        }
        if metrics.changed().await.is_err() {
            // Stopping it is told above; here its task is gone without a word.
            return fault.report(Fault::Consensus("the Raft task panicked".to_owned()));
        }
    }
}
