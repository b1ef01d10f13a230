//! Those who wait for a batch that is under way.

use std::sync::Arc;
use std::time::Instant;

use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use quorate_proto::log::CommandBatch;

use super::forward::answer_all;
use super::queue::Position;
use super::{Pending, Place, Replier, Shared, not_written, outcome_to_answer, wall_clock_ms};
use crate::types::{Outcomes, Payload, TypeConfig};

/// Who waits for a command that is under way.
pub(super) struct Waiting {
    bytes: usize,
    position: Position,
    pub(super) passed_on: bool,
    pub(super) reply: Replier,
}

impl Waiting {
    /// Parts a batch into what is proposed and who waits for it.
    pub(super) fn of(batch: Vec<Pending<Replier>>) -> (Payload, Vec<Self>) {
        let (commands, waiting) = batch
            .into_iter()
            .map(|pending| {
                let waiting = Self {
                    bytes: pending.bytes,
                    position: pending.position,
                    passed_on: pending.passed_on,
                    reply: pending.reply,
                };
                (pending.command, waiting)
            })
            .unzip();
        let payload = Payload::propose(CommandBatch {
            commands,
            proposed_at_ms: wall_clock_ms(),
        });
        (payload, waiting)
    }

    /// The batch again, as it was. It was not proposed, so its payload still has the commands.
    pub(super) fn into_batch(payload: Payload, waiting: Vec<Self>) -> Vec<Pending<Replier>> {
        let commands = payload
            .into_batch()
            .map(|batch| batch.commands)
            .unwrap_or_default();
        debug_assert_eq!(commands.len(), waiting.len());
        let pending = commands
            .into_iter()
            .zip(waiting)
            .map(|(command, waiting)| Pending {
                command,
                bytes: waiting.bytes,
                position: waiting.position,
                passed_on: waiting.passed_on,
                reply: waiting.reply,
            });
        pending.collect()
    }
}

/// Those who wait for one batch. They are answered in any case: by the outcome, or when this is dropped.
pub(super) struct Waiters {
    pub(super) shared: Arc<Shared>,
    pub(super) payload: Payload,
    pub(super) waiting: Vec<Waiting>,
    pub(super) place: Option<Place>,
    pub(super) proposed: Instant,
}

impl Waiters {
    pub(super) fn answer(mut self, result: ClientWriteResult<TypeConfig>) {
        let place = self.place.take();
        let waiting = std::mem::take(&mut self.waiting);
        match result {
            Ok(response) => {
                self.shared.commit_times.observe(self.proposed.elapsed());
                // The next batch first, so that it is written while these are woken.
                drop(place);
                let index = response.log_id.index;
                let Outcomes(outcomes) = response.data;
                debug_assert_eq!(outcomes.len(), waiting.len());
                for (waiting, outcome) in waiting.into_iter().zip(outcomes) {
                    // Those who gave up are gone.
                    let _ = waiting.reply.send(outcome_to_answer(outcome, index));
                }
            }
            Err(ClientWriteError::ForwardToLeader(_)) => {
                let batch = Waiting::into_batch(self.payload.clone(), waiting);
                if let Some(place) = place {
                    Shared::retry(place, batch);
                }
            }
            Err(error) => {
                drop(place);
                answer_all(waiting, &not_written(&error));
            }
        }
    }
}

impl Drop for Waiters {
    fn drop(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        // Consensus dropped the batch: it has stopped.
        for waiting in self.waiting.drain(..) {
            let _ = waiting.reply.send(Err(self.shared.lost()));
        }
        self.shared.close();
    }
}
