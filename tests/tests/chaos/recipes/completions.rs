//! Checks that each job was completed exactly once. A job is a queue's item or a scheduled time.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quorate::{Error, ErrorCode};

use super::assert_violation;

/// The result of one claim or run, as its holder knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Completed,
    NotCompleted,
    Unknown,
}

impl Outcome {
    /// From the result of `ack` or `done`.
    pub(super) fn of(result: &Result<(), Error>) -> Self {
        match result {
            Ok(()) => Self::Completed,
            Err(error) if error.code() == ErrorCode::LockLost => Self::NotCompleted,
            Err(_) => Self::Unknown,
        }
    }
}

#[derive(Debug, Default)]
struct Job {
    is_required: bool,
    /// The outcome of each attempt, with its fencing token.
    attempts: Vec<(i64, Outcome)>,
}

impl Job {
    /// Whether it is required and certainly not completed.
    fn is_pending(&self) -> bool {
        let mut outcomes = self.attempts.iter().map(|attempt| attempt.1);
        self.is_required && outcomes.all(|outcome| outcome == Outcome::NotCompleted)
    }
}

#[derive(Default)]
pub(super) struct Completions(BTreeMap<String, Job>);

impl Completions {
    /// Records that the job must have been completed by the end: its put succeeded, or it was reported as done.
    pub(super) fn require(&mut self, job: String) {
        self.0.entry(job).or_default().is_required = true;
    }

    pub(super) fn attempt(&mut self, job: String, token: i64, outcome: Outcome) {
        self.0
            .entry(job)
            .or_default()
            .attempts
            .push((token, outcome));
    }

    pub(super) fn pending(&self) -> usize {
        self.0.values().filter(|job| job.is_pending()).count()
    }

    /// A doubled put fails too: the queue is drained, so its second copy is granted after the first or completed.
    pub(super) fn check(&self) -> Result<()> {
        for (name, job) in &self.0 {
            let attempts = &job.attempts;
            ensure!(!job.is_pending(), "job {name} was lost: {attempts:?}");
            let mut completed = attempts
                .iter()
                .filter(|attempt| attempt.1 == Outcome::Completed);
            let Some((token, _)) = completed.next() else {
                continue;
            };
            ensure!(
                completed.next().is_none(),
                "job {name} was completed more than once: {attempts:?}"
            );
            let later = attempts.iter().filter(|attempt| attempt.0 >= *token);
            ensure!(
                later.count() == 1,
                "job {name} was granted again after its completion: {attempts:?}"
            );
        }
        Ok(())
    }
}

fn check_required(attempts: &[(i64, Outcome)]) -> Result<()> {
    let mut completions = Completions::default();
    completions.require("a".to_owned());
    for (token, outcome) in attempts {
        completions.attempt("a".to_owned(), *token, *outcome);
    }
    completions.check()
}

#[test]
fn retries_and_unknown_outcomes_pass() -> Result<()> {
    use Outcome::{Completed, NotCompleted, Unknown};
    check_required(&[(3, Completed), (1, NotCompleted), (2, Unknown)])?;
    check_required(&[(1, Unknown)])
}

#[test]
fn a_lost_job_is_found() {
    assert_violation(check_required(&[]), "lost");
    assert_violation(check_required(&[(1, Outcome::NotCompleted)]), "lost");
}

#[test]
fn a_second_completion_is_found() {
    let attempts = [(1, Outcome::Completed), (2, Outcome::Completed)];
    assert_violation(check_required(&attempts), "more than once");
}

#[test]
fn a_second_copy_is_found_even_if_its_outcome_is_unknown() {
    let attempts = [(1, Outcome::Completed), (2, Outcome::Unknown)];
    assert_violation(check_required(&attempts), "granted again");
}
