//! Clients of all members that write down what they asked for and what they were told.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::calls::has_done_nothing;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_tests::cluster::{Cluster, PATIENCE, eventually};
use quorate_tests::credentials::{Authorized, Credentials};
use quorate_tests::linearizability::{Answer, Operation};
use tokio::task::JoinSet;
use tonic::{Code, Status};

use crate::leases;
use crate::locks::{self, Held};
use crate::registers::{self, Record};

const CLIENTS: usize = 6;
const LESSEES: u64 = 6;
const LOCKERS: usize = 3;
/// Shorter than most faults: what was given up may still take effect.
const PATIENT_FOR: Duration = Duration::from_secs(1);
/// After a failure, for somebody to be there again.
const PAUSE: Duration = Duration::from_millis(30);

/// What all clients share.
pub(crate) struct Shared {
    stop: AtomicBool,
    /// Counts moments, so that no two are the same.
    clock: AtomicU64,
    issued: AtomicU64,
    answered: AtomicU64,
    /// How often the lock was held.
    pub(crate) locked: AtomicU64,
    members: Vec<Authorized>,
}

impl Shared {
    pub(crate) fn goes_on(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }

    fn now(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }

    pub(crate) fn member(&self, number: usize) -> Authorized {
        self.members[number % self.members.len()].clone()
    }
}

/// A connection to a member that is made again whenever it is needed.
pub(crate) fn channel(user: &Credentials, address: &str) -> Result<Authorized> {
    user.authorized_with_timeout(address, PATIENT_FOR)
}

/// Clients at work.
pub(crate) struct Load {
    shared: Arc<Shared>,
    clients: JoinSet<Result<Vec<Record>>>,
    lockers: JoinSet<Vec<Held>>,
    lessees: JoinSet<Result<()>>,
}

impl Load {
    pub(crate) fn start(cluster: &Cluster, user: &Credentials, seed: u64) -> Result<Self> {
        let members = cluster
            .members()
            .iter()
            .map(|member| channel(user, member.address()));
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
        let random = |number| fastrand::Rng::with_seed(seed.wrapping_sub(number));
        let lessees = (1..=LESSEES)
            .map(|number| leases::work(Arc::clone(&shared), random(number)))
            .collect();
        Ok(Self {
            shared,
            lessees,
            clients,
            lockers,
        })
    }

    /// Waits until somebody is answered, and somebody gets the lock, after this was called.
    pub(crate) async fn until_served(&self) -> Result<()> {
        for count in [&self.shared.answered, &self.shared.locked] {
            let before = count.load(Ordering::Relaxed);
            let served = eventually(async || {
                ensure!(count.load(Ordering::Relaxed) > before);
                Ok(())
            })
            .await;
            served.context("all is well again, and the clients are not served")?;
        }
        Ok(())
    }

    /// Lets them finish what they are at; what they have seen.
    pub(crate) async fn stop(self) -> Result<(Vec<Record>, Vec<Held>)> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let all = async { (self.clients.join_all().await, self.lockers.join_all().await) };
        let (clients, lockers) = tokio::time::timeout(PATIENCE, all).await?;
        self.lessees
            .join_all()
            .await
            .into_iter()
            .collect::<Result<()>>()?;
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
        let (key, call) = registers::draw(number, seen, &mut random);
        let mut kv = KvClient::new(shared.member(random.usize(..)));
        let called = shared.now();
        let asked = tokio::time::timeout(
            PATIENT_FOR,
            perform(&mut kv, registers::request(&key, call)),
        )
        .await;
        let at = shared.now();
        let (answer, revision) = match asked {
            Ok(Ok(told)) => {
                let (found, revision) = registers::found(call, &told)?;
                seen = found;
                shared.answered.fetch_add(1, Ordering::Relaxed);
                (Some(Answer { at, found }), Some(revision))
            }
            // If a request with an expired token had an effect, the history cannot be explained.
            Ok(Err(status))
                if has_done_nothing(&status) || status.code() == Code::Unauthenticated =>
            {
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

async fn perform(kv: &mut KvClient<Authorized>, request: Request) -> Result<Response, Status> {
    Ok(match request {
        Request::RequestRange(range) => {
            Response::ResponseRange(kv.range(range).await?.into_inner())
        }
        Request::RequestPut(put) => Response::ResponsePut(kv.put(put).await?.into_inner()),
        Request::RequestDeleteRange(delete) => {
            Response::ResponseDeleteRange(kv.delete_range(delete).await?.into_inner())
        }
        Request::RequestTxn(txn) => Response::ResponseTxn(kv.txn(txn).await?.into_inner()),
    })
}
