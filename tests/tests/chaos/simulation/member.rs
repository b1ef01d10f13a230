//! A simulated member: consensus, log and store as a server has them, on disks that crash; with a client and an
//! operator of its own.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use futures::FutureExt as _;
use quorate_disk::crash_disk::CrashDisk;
use quorate_proto::etcdserverpb::CompactionRequest;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_proto::log::{Command, command::Op};
use quorate_raft::{
    Founding, Member, MemberChange, Node, NodeConfig, ProposeError, Reply, Suffrage,
};
use quorate_store::{Store, StoreOptions};
use quorate_tests::linearizability::{Answer, Operation};
use tokio::time::{sleep, timeout};

use super::network::{self, Links};
use super::{host, trace};
use crate::registers::{self, Record};

/// Shorter than many faults: what was given up may still take effect.
const PATIENT_FOR: Duration = Duration::from_millis(1500);

/// What members have in common, and what outlives them.
#[derive(Default)]
pub(super) struct Shared {
    /// Members 1 to this one found the cluster. One more may be added.
    pub(super) founders: u64,
    pub(super) lease_reads: bool,
    pub(super) clients_work: Cell<bool>,
    pub(super) operators_work: Cell<bool>,
    /// Set until the spare member has been added as a learner.
    pub(super) adds_learner: Cell<bool>,
    /// Who is to hand the leadership over, as if it were about to stop.
    pub(super) resigns: Cell<Option<u64>>,
    /// How often a leader would have answered a read without asking anybody.
    pub(super) unasked_reads: Cell<u64>,
    /// Of each member: the log's, and the store's.
    pub(super) disks: RefCell<BTreeMap<u64, [CrashDisk; 2]>>,
    pub(super) running: RefCell<BTreeMap<u64, (Node, Store)>>,
    /// By number. Written down when they are asked: a crash leaves them without an answer.
    pub(super) records: RefCell<BTreeMap<u64, Record>>,
    /// Counts moments, so that no two are the same.
    pub(super) clock: Cell<u64>,
}

impl Shared {
    fn now(&self) -> u64 {
        self.clock.replace(self.clock.get() + 1)
    }
}

fn member(id: u64) -> Member {
    Member {
        name: host(id),
        peer_urls: vec![format!("http://{}:2380", host(id))],
        ..Member::default()
    }
}

/// Runs a member on what its disks have. Returns only if it fails.
pub(super) async fn run(id: u64, shared: Rc<Shared>) -> Result<()> {
    let mut config = NodeConfig::new(0xc1, id, member(id), "simulated");
    config.founding = if id <= shared.founders {
        Founding::Together((1..=shared.founders).map(|id| (id, member(id))).collect())
    } else {
        Founding::Joins
    };
    config.lease_reads = shared.lease_reads;
    // So small that who was away for seconds is sent entries from the disk, or a snapshot.
    config.wal.segment_bytes = 16 << 10;
    config.limits.log.cache_bytes = 1 << 10;
    config.limits.log.kept_entries = 10;
    config.limits.apply.checkpoint_interval = Duration::from_millis(700);
    let [log, state] = shared.disks.borrow_mut().entry(id).or_default().clone();
    let store = Store::open_on(Arc::new(state), StoreOptions::default())?;
    let links = Arc::new(Links::new(id));
    let node = Node::simulate(
        Arc::new(log),
        config,
        store.clone(),
        Arc::<Links>::clone(&links),
    )
    .await?;
    shared
        .running
        .borrow_mut()
        .insert(id, (node.clone(), store.clone()));
    tokio::select! {
        failed = network::listen(node.clone()) => failed,
        failed = links.ping() => failed,
        failed = client(id, &shared, &node, &store) => failed,
        failed = operator(id, &shared, &node, &store) => failed,
        failed = probe(id, &shared, &node), if shared.lease_reads => failed,
        fault = node.fatal() => bail!("{}: {fault}", host(id)),
    }
}

async fn client(id: u64, shared: &Shared, node: &Node, store: &Store) -> Result<()> {
    let (mut seen, mut random) = (None, fastrand::Rng::new());
    loop {
        sleep(Duration::from_millis(random.u64(1..80))).await;
        if shared.adds_learner.get() && node.is_leader() {
            let id = shared.founders + 1;
            let added = node.change_members(MemberChange::Add {
                id,
                member: member(id),
            });
            shared.adds_learner.set(added.await.is_err());
        }
        if !shared.clients_work.get() {
            continue;
        }
        let called = shared.now();
        let (key, call) = registers::draw(called, seen, &mut random);
        let request = registers::request(&key, call);
        let operation = Operation {
            client: id as usize,
            call,
            called,
            answer: None,
        };
        let mut record = Record {
            key,
            operation,
            revision: None,
        };
        shared.records.borrow_mut().insert(called, record.clone());
        match timeout(PATIENT_FOR, perform(node, store, request)).await {
            Ok(Ok(response)) => {
                let (found, revision) = registers::found(call, &response)?;
                seen = found;
                record.operation.answer = Some(Answer {
                    at: shared.now(),
                    found,
                });
                record.revision = Some(revision);
                trace(format_args!(
                    "{} at {revision}: {}",
                    record.key, record.operation
                ));
                shared.records.borrow_mut().insert(called, record);
            }
            Ok(Err(error)) if !error.may_take_effect() => {
                drop(shared.records.borrow_mut().remove(&called))
            }
            Ok(Err(_)) | Err(_) => {}
        }
    }
}

async fn perform(node: &Node, store: &Store, request: Request) -> Result<Response, ProposeError> {
    let op = Some(match request {
        Request::RequestRange(range) => {
            node.read_barrier().await?;
            return store
                .range(&range)
                .map(Response::ResponseRange)
                .map_err(ProposeError::Etcd);
        }
        Request::RequestPut(put) => Op::Put(put),
        Request::RequestDeleteRange(delete) => Op::DeleteRange(delete),
        Request::RequestTxn(txn) => Op::Txn(txn),
    });
    Ok(match node.propose(Command { op }).await? {
        Reply::Put(put) => Response::ResponsePut(put),
        Reply::DeleteRange(delete) => Response::ResponseDeleteRange(delete),
        Reply::Txn(txn) => Response::ResponseTxn(txn),
        other => panic!("a write is answered with {other:?}"),
    })
}

/// Whenever this member would answer a read at once, nobody leads a newer term.
async fn probe(id: u64, shared: &Shared, node: &Node) -> Result<()> {
    loop {
        sleep(Duration::from_millis(5)).await;
        if shared.resigns.get() == Some(id) {
            shared.resigns.set(None);
            let node = node.clone();
            tokio::spawn(async move { node.hand_over().await });
        }
        if node.is_leader()
            && let Some(Ok(())) = node.read_barrier().now_or_never()
        {
            shared.unasked_reads.update(|count| count + 1);
            let running = shared.running.borrow();
            let is_newest = running
                .values()
                .all(|(other, _)| other.leads_in() <= node.leads_in());
            ensure!(
                is_newest,
                "{} reads on its lease, and another leads",
                host(id)
            );
        }
    }
}

/// Now and then compacts, moves the leadership, adds the spare member, or removes the first one.
async fn operator(id: u64, shared: &Shared, node: &Node, store: &Store) -> Result<()> {
    let spare = shared.founders + 1;
    loop {
        sleep(Duration::from_millis(fastrand::u64(
            1..3_000 * shared.founders,
        )))
        .await;
        if !shared.operators_work.get() {
            continue;
        }
        let change = match fastrand::u8(..6) {
            0 => MemberChange::Add {
                id: spare,
                member: Member {
                    suffrage: Suffrage::OnceInSync,
                    ..member(spare)
                },
            },
            1 if node.status().members.len() as u64 == spare => MemberChange::Remove { id: 1 },
            2 => {
                let op = Some(Op::Compact(CompactionRequest {
                    revision: store.revision(),
                    physical: false,
                }));
                // Another may have been faster.
                drop(node.propose(Command { op }).await);
                continue;
            }
            _ => MemberChange::Lead {
                id: fastrand::u64(1..=spare),
            },
        };
        let outcome = node.change_members(change.clone()).await;
        trace(format_args!(
            "{} asked for {change:?}: {outcome:?}",
            host(id)
        ));
    }
}
