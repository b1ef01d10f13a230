//! Clients of all members that write down what they asked for and what they were told.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::calls::has_done_nothing;
use quorate_proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, ResponseHeader, TxnRequest,
};
use quorate_proto::mvccpb::KeyValue;
use quorate_tests::cluster::{Cluster, PATIENCE};
use quorate_tests::linearizability::{Answer, Call, Operation, Value};
use quorate_tests::server::Server;
use tokio::task::JoinSet;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use crate::locks::{self, Held};

pub(crate) const CLIENTS: usize = 6;
const LOCKERS: usize = 3;
/// So many keys are in use at a time, each for so many operations: histories that a person can read.
const KEYS: u64 = 3;
const OPERATIONS: u64 = 150;
/// Shorter than most faults: what was given up may still take effect.
const PATIENT_FOR: Duration = Duration::from_secs(1);
/// After a failure, for somebody to be there again.
const PAUSE: Duration = Duration::from_millis(30);

/// An operation on a key, and the revision its answer named.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) key: String,
    pub(crate) operation: Operation,
    pub(crate) revision: Option<i64>,
}

/// What all clients share.
pub(crate) struct Shared {
    stop: AtomicBool,
    /// Counts moments, so that no two are the same.
    clock: AtomicU64,
    issued: AtomicU64,
    answered: AtomicU64,
    /// How often the lock was held.
    pub(crate) locked: AtomicU64,
    members: Vec<Channel>,
}

impl Shared {
    pub(crate) fn goes_on(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }

    fn now(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }

    pub(crate) fn member(&self, number: usize) -> Channel {
        self.members[number % self.members.len()].clone()
    }
}

/// A connection to a member that is made again whenever it is needed.
pub(crate) fn channel(member: &Server) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(member.url())?;
    Ok(endpoint.connect_timeout(PATIENT_FOR).connect_lazy())
}

/// Clients at work.
pub(crate) struct Load {
    shared: Arc<Shared>,
    clients: JoinSet<Result<Vec<Record>>>,
    lockers: JoinSet<Vec<Held>>,
}

impl Load {
    pub(crate) fn start(cluster: &Cluster, seed: u64) -> Result<Self> {
        let members = cluster.members().iter().map(channel);
        let shared = Arc::new(Shared {
            stop: AtomicBool::new(false),
            clock: AtomicU64::new(0),
            issued: AtomicU64::new(0),
            answered: AtomicU64::new(0),
            locked: AtomicU64::new(0),
            members: members.collect::<Result<_>>()?,
        });
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            let random = fastrand::Rng::with_seed(seed.wrapping_add(number as u64));
            clients.spawn(work(Arc::clone(&shared), number, random));
        }
        let mut lockers = JoinSet::new();
        for number in 0..LOCKERS {
            lockers.spawn(locks::work(Arc::clone(&shared), number));
        }
        Ok(Self {
            shared,
            clients,
            lockers,
        })
    }

    /// Waits until somebody is answered, and somebody gets the lock, after this was called.
    pub(crate) async fn until_served(&self) -> Result<()> {
        for count in [&self.shared.answered, &self.shared.locked] {
            let before = count.load(Ordering::Relaxed);
            let served = async {
                while count.load(Ordering::Relaxed) == before {
                    tokio::time::sleep(PAUSE).await;
                }
            };
            let served = tokio::time::timeout(PATIENCE, served).await;
            served.context("all is well again, and the clients are not served")?;
        }
        Ok(())
    }

    /// Lets them finish what they are at; what they have seen.
    pub(crate) async fn stop(self) -> Result<(Vec<Record>, Vec<Held>)> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let all = async { (self.clients.join_all().await, self.lockers.join_all().await) };
        let (clients, lockers) = tokio::time::timeout(PATIENCE, all).await?;
        let records = clients.into_iter().collect::<Result<Vec<_>>>()?;
        Ok((records.concat(), lockers.concat()))
    }
}

/// Asks one thing after the other, each time of any member.
async fn work(
    shared: Arc<Shared>,
    client: usize,
    mut random: fastrand::Rng,
) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    // What it last saw of a key: swaps from it succeed now and then.
    let mut seen = None;
    while shared.goes_on() {
        let number = shared.issued.fetch_add(1, Ordering::Relaxed);
        let generation = number / (KEYS * OPERATIONS);
        let key = format!("register/{generation}/{}", random.u64(..KEYS));
        let call = match random.u8(..10) {
            0..4 => Call::Get,
            4..6 => Call::Put(number),
            6 => Call::Delete,
            _ => Call::Swap {
                from: seen,
                to: number,
            },
        };
        let mut kv = KvClient::new(shared.member(random.usize(..)));
        let called = shared.now();
        let asked = tokio::time::timeout(PATIENT_FOR, perform(&mut kv, &key, call)).await;
        let at = shared.now();
        let (answer, revision) = match asked {
            Ok(Ok(told)) => {
                let (found, revision) = told?;
                seen = found;
                shared.answered.fetch_add(1, Ordering::Relaxed);
                (Some(Answer { at, found }), Some(revision))
            }
            Ok(Err(status)) if has_done_nothing(&status) => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            _ => {
                tokio::time::sleep(PAUSE).await;
                (None, None)
            }
        };
        records.push(Record {
            key,
            operation: Operation {
                client,
                call,
                called,
                answer,
            },
            revision,
        });
    }
    Ok(records)
}

/// What the key held before, and the revision that the answer names; or an answer that makes no sense.
async fn perform(
    kv: &mut KvClient<Channel>,
    key: &str,
    call: Call,
) -> Result<Result<(Value, i64)>, Status> {
    let (header, found) = match call {
        Call::Get => {
            let answer = kv.range(get(key)).await?.into_inner();
            (answer.header, value(answer.kvs.first()))
        }
        Call::Put(value_now) => {
            let answer = kv.put(put(key, value_now, true)).await?.into_inner();
            (answer.header, value(answer.prev_kv.as_ref()))
        }
        Call::Delete => {
            let request = DeleteRangeRequest {
                key: key.into(),
                prev_kv: true,
                ..DeleteRangeRequest::default()
            };
            let answer = kv.delete_range(request).await?.into_inner();
            (answer.header, value(answer.prev_kvs.first()))
        }
        Call::Swap { from, to } => {
            let request = TxnRequest {
                compare: vec![holds(key, from)],
                success: vec![operation(Request::RequestPut(put(key, to, false)))],
                failure: vec![operation(Request::RequestRange(get(key)))],
            };
            let answer = kv.txn(request).await?.into_inner();
            let found = match answer
                .responses
                .first()
                .and_then(|one| one.response.as_ref())
            {
                _ if answer.succeeded => Ok(from),
                Some(Response::ResponseRange(range)) => value(range.kvs.first()),
                other => Err(anyhow::anyhow!("a failed swap answers {other:?}")),
            };
            let found = found.and_then(|found| {
                ensure!(
                    answer.succeeded || found != from,
                    "{call:?} failed and found {found:?}"
                );
                Ok(found)
            });
            (answer.header, found)
        }
    };
    Ok(found.and_then(|found| Ok((found, revision(header)?))))
}

fn revision(header: Option<ResponseHeader>) -> Result<i64> {
    Ok(header.context("an answer without a header")?.revision)
}

pub(crate) fn value(found: Option<&KeyValue>) -> Result<Value> {
    let number = |kv: &KeyValue| Ok(std::str::from_utf8(&kv.value)?.parse()?);
    found.map(number).transpose()
}

pub(crate) fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

pub(crate) fn get(key: &str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }
}

pub(crate) fn put(key: &str, value: u64, prev_kv: bool) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: value.to_string().into(),
        prev_kv,
        ..PutRequest::default()
    }
}

/// Equality, which is the default result.
fn holds(key: &str, value: Value) -> Compare {
    let (target, union) = match value {
        Some(value) => (
            CompareTarget::Value,
            TargetUnion::Value(value.to_string().into()),
        ),
        None => (CompareTarget::Version, TargetUnion::Version(0)),
    };
    Compare {
        key: key.into(),
        target: target.into(),
        target_union: Some(union),
        ..Compare::default()
    }
}
