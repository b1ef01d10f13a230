//! Simulated members from outside: time passes, things go wrong, and at last all that was seen is judged.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_raft::Node;
use quorate_store::Store;
use quorate_tests::linearizability::Call;

use super::member::{self, Shared};
use super::{NOW, firewall, host, trace};
use crate::checks;
use crate::registers::Record;

/// How long what must happen may take, in simulated time.
const PATIENCE: Duration = Duration::from_secs(30);
/// The longest way of a message when all is well.
pub(super) const LATENCY: Duration = Duration::from_millis(10);

pub(super) struct World {
    pub(super) network: turmoil::Sim<'static>,
    pub(super) shared: Rc<Shared>,
}

impl World {
    /// A cluster whose clients are served, and one more member that waits to be added.
    pub(super) fn found(founders: u64, lease_reads: bool) -> Result<Self> {
        let mut network = turmoil::Builder::new()
            .rng_seed(fastrand::u64(..))
            .enable_random_order()
            .tick_duration(Duration::from_millis(2))
            .simulation_duration(Duration::MAX)
            .max_message_latency(LATENCY)
            .tcp_capacity(4096)
            .build();
        let shared = Rc::new(Shared {
            founders,
            lease_reads,
            clients_work: true.into(),
            ..Shared::default()
        });
        for id in 1..=founders + 1 {
            let shared = Rc::clone(&shared);
            network.host(host(id), move || {
                let member = Box::pin(member::run(id, Rc::clone(&shared)));
                async move { Ok(member.await?) }
            });
        }
        let mut world = Self { network, shared };
        world.until_written()?;
        Ok(world)
    }

    pub(super) fn ids(&self) -> std::ops::RangeInclusive<u64> {
        1..=self.shared.founders + 1
    }

    /// Who leads the newest term.
    pub(super) fn leader(&self) -> Option<u64> {
        let running = self.shared.running.borrow();
        let leaders = running
            .iter()
            .filter_map(|(id, (node, _))| Some((node.leads_in()?, *id)));
        leaders.max().map(|(_, id)| id)
    }

    pub(super) fn member(&self, id: u64) -> Option<(Node, Store)> {
        self.shared.running.borrow().get(&id).cloned()
    }

    /// Lets time pass until something holds; how much.
    pub(super) fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Result<Duration> {
        let begin = self.network.elapsed();
        while !holds(self) {
            if self.network.elapsed() > begin + PATIENCE {
                for (node, _) in self.shared.running.borrow().values() {
                    trace(format_args!("{:?}", node.status()));
                }
                return Err(anyhow!("not within {PATIENCE:?}: {what}"));
            }
            self.network.step().map_err(|error| anyhow!("{error}"))?;
            NOW.set(self.network.elapsed());
        }
        Ok(self.network.elapsed() - begin)
    }

    pub(super) fn pass(&mut self, time: Duration) -> Result<()> {
        let end = self.network.elapsed() + time;
        self.until("time passes", |world| world.network.elapsed() >= end)
            .map(drop)
    }

    /// Lets time pass until a write is acknowledged that is asked for from now on; how much.
    pub(super) fn until_written(&mut self) -> Result<Duration> {
        let from = self.shared.clock.get();
        self.until("a write is acknowledged", |world| {
            let is_written =
                |record: &Record| record.revision.is_some() && record.operation.call != Call::Get;
            world
                .shared
                .records
                .borrow()
                .range(from..)
                .any(|(_, record)| is_written(record))
        })
    }

    /// A member's machine loses power.
    pub(super) fn crash(&mut self, id: u64) {
        trace(format_args!("{} loses power", host(id)));
        for disk in self.shared.disks.borrow_mut().entry(id).or_default() {
            *disk = disk.after_power_loss(fastrand::u64(..));
        }
        self.shared.running.borrow_mut().remove(&id);
        self.network.crash(host(id));
    }

    /// As [`crash`](Self::crash), but the member's host stays up and refuses connections.
    pub(super) fn kill(&mut self, id: u64) {
        self.crash(id);
        self.stop_proxy(id);
    }

    /// Connections to a member are reset and refused. Those that it opens itself work.
    pub(super) fn stop_proxy(&self, id: u64) {
        trace(format_args!("{} refuses connections", host(id)));
        self.ids().for_each(|other| firewall::reject(other, id));
    }

    pub(super) fn reset(&self, id: u64) {
        trace(format_args!("{} has its connections reset", host(id)));
        for other in self.ids() {
            firewall::reset(id, other);
            firewall::reset(other, id);
        }
    }

    /// Nothing passes between a member and the others.
    pub(super) fn isolate(&mut self, id: u64) {
        trace(format_args!("{} is isolated", host(id)));
        for other in self.ids().filter(|other| *other != id) {
            self.network.partition(host(id), host(other));
        }
    }

    pub(super) fn heal(&mut self) {
        trace(format_args!("all is well"));
        self.network.set_max_message_latency(LATENCY);
        for id in self.ids() {
            self.ids().for_each(|other| firewall::allow(id, other));
            for other in 1..id {
                self.network.release(host(id), host(other));
                self.network.repair(host(id), host(other));
            }
            if !self.network.is_host_running(host(id)) {
                self.network.bounce(host(id));
            }
        }
    }

    /// The cluster serves again, its members come to the same state, and that explains all that clients were told.
    pub(super) fn judge(mut self) -> Result<()> {
        self.shared.operators_work.set(false);
        self.heal();
        self.until_written()?;
        self.shared.clients_work.set(false);
        // For what is under way.
        self.pass(Duration::from_secs(2))?;
        self.until("all members have applied the whole log", |world| {
            world.settled().is_some()
        })?;
        let stores = self.settled().context("settled a moment ago")?;
        for store in &stores {
            ensure!(
                store.hash_state()? == stores[0].hash_state()?,
                "members hold different states"
            );
        }
        let all = RangeRequest {
            key: vec![0],
            range_end: vec![0],
            ..RangeRequest::default()
        };
        let records: Vec<Record> = self.shared.records.take().into_values().collect();
        checks::revisions(&records)?;
        checks::registers(&records, &stores[0].range(&all)?.kvs)
    }

    /// The stores of all members, if they have applied all that the leader has.
    fn settled(&self) -> Option<Vec<Store>> {
        let leader = self.member(self.leader()?)?.0.status();
        let stores = leader.members.iter().map(|known| {
            let (node, store) = self.member(known.id)?;
            (node.status().applied == leader.last_log).then_some(store)
        });
        stores.collect()
    }
}
