//! What waits to be proposed, and how many batches are under way. Pure: no clock, no I/O.
//!
//! If more waits than one batch takes, the senders get equal parts of it, by start-time fair queuing (Goyal, Vin and
//! Cheng, 1996). A sender is a user, the server itself, or all anonymous clients. One sender's commands keep their
//! order, and so do those of one batch.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher as _;

use quorate_auth::ROOT;
use quorate_proto::log::Command;
use quorate_proto::log::command::Op;
use quorate_share::Usage;

use crate::config::ProposeLimits;

/// A command's place in the queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// On the virtual clock, which counts the bytes that each sender could have had.
    start: u64,
    /// In the order of arrival.
    number: u64,
    /// The hash of its sender's name.
    sender: u64,
}

/// The waiting commands of one sender.
#[derive(Clone, Copy, Debug, Default)]
struct Lane {
    commands: usize,
    bytes: usize,
    /// The start of its next command.
    end: u64,
}

/// A command that waits for a batch.
#[derive(Debug)]
pub(super) struct Pending<R> {
    pub(super) command: Command,
    /// What it takes in an encoded batch.
    pub(super) bytes: usize,
    /// Set by the queue.
    pub(super) position: Position,
    /// Another member passed it on to this one.
    pub(super) passed_on: bool,
    /// Who wants the outcome.
    pub(super) reply: R,
}

/// The queue in front of consensus.
#[derive(Debug)]
pub(super) struct Queue<R> {
    limits: ProposeLimits,
    waiting: BTreeMap<Position, Pending<R>>,
    lanes: HashMap<u64, Lane>,
    /// The latest start of a command that has left for a batch.
    clock: u64,
    waiting_bytes: usize,
    next_number: u64,
    in_flight: usize,
    /// Whether somebody wants no batch to begin yet.
    gathering: bool,
    closed: bool,
}

impl<R> Queue<R> {
    pub(super) fn new(limits: ProposeLimits) -> Self {
        Self {
            limits,
            waiting: BTreeMap::new(),
            lanes: HashMap::new(),
            clock: 0,
            waiting_bytes: 0,
            next_number: 0,
            in_flight: 0,
            gathering: false,
            closed: false,
        }
    }

    /// Queues a command, unless its sender has its share of a full queue. A command larger than the queue is let in
    /// when it is alone.
    pub(super) fn push(&mut self, mut pending: Pending<R>) -> Option<Position> {
        let user = match &pending.command.op {
            Some(Op::Attributed(attributed)) => Some(&*attributed.user),
            Some(Op::LeaseCheckpoint(_)) => Some(""),
            _ => None,
        };
        let sender = self.lanes.hasher().hash_one(user);
        let lane = self.lanes.get(&sender).copied().unwrap_or_default();
        // The server's own commands expire leases and raise alarms.
        let is_root = matches!(user, Some("" | ROOT));
        let usage = |total, held| Usage {
            total,
            held,
            is_root,
        };
        let fits = usage(self.waiting_bytes, lane.bytes)
            .admits(pending.bytes, self.limits.queued_bytes)
            && usage(self.waiting.len(), lane.commands).admits(1, self.limits.queued_commands);
        if !fits && !self.waiting.is_empty() {
            return None;
        }
        let position = Position {
            start: lane.end.max(self.clock),
            number: self.next_number,
            sender,
        };
        self.next_number += 1;
        pending.position = position;
        self.insert(pending);
        Some(position)
    }

    /// Puts a batch back that was not proposed, in its old place. There is room for it: it was queued before.
    pub(super) fn put_back(&mut self, batch: Vec<Pending<R>>) {
        batch.into_iter().for_each(|pending| self.insert(pending));
    }

    /// Takes a command out that still waits for a batch; false if it does not.
    pub(super) fn withdraw(&mut self, position: Position) -> bool {
        self.remove(position).is_some()
    }

    fn insert(&mut self, pending: Pending<R>) {
        // A batch is full by its bytes or by its number of commands.
        let cost = pending
            .bytes
            .max(self.limits.batch_bytes / self.limits.batch_commands.max(1));
        let lane = self.lanes.entry(pending.position.sender).or_default();
        lane.end = lane.end.max(pending.position.start + cost as u64);
        lane.commands += 1;
        lane.bytes += pending.bytes;
        self.waiting_bytes += pending.bytes;
        self.waiting.insert(pending.position, pending);
    }

    fn remove(&mut self, position: Position) -> Option<Pending<R>> {
        let pending = self.waiting.remove(&position)?;
        self.waiting_bytes -= pending.bytes;
        match self.lanes.get_mut(&position.sender) {
            Some(lane) if lane.commands > 1 => {
                lane.commands -= 1;
                lane.bytes -= pending.bytes;
            }
            _ => drop(self.lanes.remove(&position.sender)),
        }
        Some(pending)
    }

    /// Takes a batch, if one may begin and something waits. Those whose caller has gone are left out.
    pub(super) fn begin_batch(
        &mut self,
        mut has_gone: impl FnMut(&R) -> bool,
    ) -> Option<Vec<Pending<R>>> {
        if self.gathering || self.in_flight >= self.limits.batches_in_flight {
            return None;
        }
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some((&position, next)) = self.waiting.first_key_value() {
            let is_full = batch.len() >= self.limits.batch_commands
                || bytes + next.bytes > self.limits.batch_bytes;
            if is_full && !batch.is_empty() {
                break;
            }
            let Some(next) = self.remove(position) else {
                break;
            };
            self.clock = self.clock.max(position.start);
            if has_gone(&next.reply) {
                continue;
            }
            bytes += next.bytes;
            batch.push(next);
        }
        if batch.is_empty() {
            return None;
        }
        self.in_flight += 1;
        batch.sort_unstable_by_key(|pending| pending.position.number);
        Some(batch)
    }

    /// Lets no batch begin until [`gathered`](Self::gathered) is called, by anybody. If something waits already, this does
    /// nothing: its caller may be through, and would depend on this one.
    pub(super) fn gather(&mut self) {
        self.gathering |= self.waiting.is_empty();
    }

    pub(super) fn gathered(&mut self) {
        self.gathering = false;
    }

    /// A batch was answered.
    pub(super) fn end_batch(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    /// Counts a batch as in flight again, after its end.
    pub(super) fn resume_batch(&mut self) {
        self.in_flight += 1;
    }

    pub(super) fn close(&mut self) {
        self.closed = true;
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed
    }

    /// Whether nothing waits and nothing is under way.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.in_flight == 0
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn take_all(&mut self) -> Vec<Pending<R>> {
        self.waiting_bytes = 0;
        self.lanes.clear();
        std::mem::take(&mut self.waiting).into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue() -> Queue<u32> {
        Queue::new(ProposeLimits {
            queued_commands: 5,
            queued_bytes: 100,
            batch_commands: 3,
            batch_bytes: 40,
            batches_in_flight: 2,
        })
    }

    fn pending(reply: u32, bytes: usize) -> Pending<u32> {
        Pending {
            command: Command::default(),
            bytes,
            position: Position::default(),
            passed_on: false,
            reply,
        }
    }

    fn push(queue: &mut Queue<u32>, reply: u32, bytes: usize) {
        assert!(queue.push(pending(reply, bytes)).is_some());
    }

    fn replies(batch: Option<Vec<Pending<u32>>>) -> Vec<u32> {
        batch
            .unwrap_or_default()
            .into_iter()
            .map(|pending| pending.reply)
            .collect()
    }

    fn nobody_left(_: &u32) -> bool {
        false
    }

    #[test]
    fn an_idle_queue_gives_the_command_back_at_once_and_then_gathers() {
        let mut queue = queue();
        push(&mut queue, 1, 10);
        assert_eq!(replies(queue.begin_batch(nobody_left)), [1]);
        push(&mut queue, 2, 10);
        assert_eq!(replies(queue.begin_batch(nobody_left)), [2]);
        push(&mut queue, 3, 10);
        push(&mut queue, 4, 10);
        assert!(
            queue.begin_batch(nobody_left).is_none(),
            "two are under way"
        );
        queue.end_batch();
        assert_eq!(replies(queue.begin_batch(nobody_left)), [3, 4]);
    }

    #[test]
    fn nothing_begins_until_the_first_has_gathered() {
        let mut queue = queue();
        for reply in [1, 2] {
            queue.gather();
            push(&mut queue, reply, 10);
            assert!(queue.begin_batch(nobody_left).is_none());
        }
        queue.gathered();
        // Too late to hold these back.
        queue.gather();
        assert_eq!(replies(queue.begin_batch(nobody_left)), [1, 2]);
    }

    #[test]
    fn batches_end_at_their_limits() {
        let mut queue = queue();
        for reply in 0..5 {
            push(&mut queue, reply, 5);
        }
        assert_eq!(
            replies(queue.begin_batch(nobody_left)),
            [0, 1, 2],
            "by count"
        );
        assert_eq!(replies(queue.begin_batch(nobody_left)), [3, 4]);
        queue.end_batch();
        for (reply, bytes) in [(0, 30), (1, 30), (2, 10)] {
            push(&mut queue, reply, bytes);
        }
        assert_eq!(replies(queue.begin_batch(nobody_left)), [0], "by size");
        queue.end_batch();
        assert_eq!(replies(queue.begin_batch(nobody_left)), [1, 2]);
    }

    #[test]
    fn a_full_queue_refuses_by_count_and_by_size() {
        let mut queue = queue();
        for reply in 0..5 {
            push(&mut queue, reply, 1);
        }
        assert!(queue.push(pending(5, 1)).is_none());
        queue.take_all();
        push(&mut queue, 0, 60);
        assert!(queue.push(pending(1, 60)).is_none());
        queue.take_all();
        assert!(
            queue.push(pending(0, 1000)).is_some(),
            "alone, it may be larger than the queue"
        );
        assert_eq!(replies(queue.begin_batch(nobody_left)), [0]);
        assert!(
            queue.push(pending(1, 100)).is_some(),
            "its bytes are free again"
        );
    }

    fn push_as(queue: &mut Queue<u32>, user: &str, reply: u32, bytes: usize) -> bool {
        let attributed = quorate_proto::log::Attributed {
            user: user.to_owned(),
            ..Default::default()
        };
        let mut pending = pending(reply, bytes);
        pending.command.op = Some(Op::Attributed(Box::new(attributed)));
        queue.push(pending).is_some()
    }

    #[test]
    fn a_flood_of_any_size_neither_keeps_out_nor_delays_other_senders() {
        for bytes in [1, 100, 1_000] {
            let mut queue = Queue::new(ProposeLimits {
                queued_commands: 100,
                queued_bytes: 10_000,
                batch_commands: 10,
                batch_bytes: 1_000,
                batches_in_flight: usize::MAX,
            });
            let mut flood = 10..;
            let mut fill = |queue: &mut Queue<u32>| {
                while push_as(queue, "noisy", flood.next().unwrap(), bytes) {}
            };
            let mut all = Vec::new();
            for _ in 0..20 {
                fill(&mut queue);
                assert!(push_as(&mut queue, "quiet", 1, 10) && push_as(&mut queue, "", 2, 10));
                // One large command that was first can fill a batch.
                let next = [(); 2]
                    .map(|()| replies(queue.begin_batch(nobody_left)))
                    .concat();
                assert!(next.contains(&1) && next.contains(&2), "{bytes}: {next:?}");
                all.extend(next.into_iter().filter(|reply| *reply >= 10));
            }
            assert!(all.len() >= 20 && all.is_sorted(), "{bytes}: {all:?}");
        }
    }

    #[test]
    fn what_fits_into_one_batch_keeps_its_order() {
        let mut queue = queue();
        for (reply, user) in [(0, "a"), (1, "a"), (2, "b")] {
            assert!(push_as(&mut queue, user, reply, 1));
        }
        assert_eq!(replies(queue.begin_batch(nobody_left)), [0, 1, 2]);
        assert!(queue.lanes.is_empty());
    }

    #[test]
    fn who_has_gone_is_left_out() {
        let mut queue = queue();
        for reply in 0..4 {
            push(&mut queue, reply, 1);
        }
        assert_eq!(replies(queue.begin_batch(|reply| reply % 2 == 0)), [1, 3]);
        push(&mut queue, 6, 1);
        assert!(queue.begin_batch(|_| true).is_none());
        queue.end_batch();
        assert!(queue.is_idle());
    }

    #[test]
    fn what_was_not_proposed_goes_back_in_front_and_can_be_withdrawn() {
        let mut queue = queue();
        for reply in 0..3 {
            push(&mut queue, reply, 10);
        }
        let batch = queue.begin_batch(nobody_left).unwrap();
        let [first, second] = [0, 1].map(|at| batch[at].position);
        push(&mut queue, 3, 10);
        assert!(!queue.withdraw(first), "it is under way");
        queue.put_back(batch);
        queue.end_batch();
        assert!(queue.withdraw(second));
        assert!(!queue.withdraw(second));
        assert_eq!(replies(queue.begin_batch(nobody_left)), [0, 2, 3]);
        assert!(queue.push(pending(4, 100)).is_some(), "no bytes are left");
    }
}
