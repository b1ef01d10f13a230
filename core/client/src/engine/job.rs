//! What the end of a job does to its guard. This is the rule of every `run`, in every language.
//!
//! The first row that applies decides:
//!
//! | The job | Its guard | Queue | Schedule | Partitions | Election |
//! |---|---|---|---|---|---|
//! | `Cancelled` | any | `Release` | `Release` | `Release` | `Release` |
//! | `NotStarted` | any | `Abort` | `Abort` | `Fail` | `Abort` |
//! | any | `Overdue` | `Fail` | `Fail` | `Release` | `Release` |
//! | `Succeeded` | `Held` | `Finish` | `Finish` | `Finish` | `Conclude` |
//! | `Succeeded` | `Lost` | `Finish` | `Finish` | `Finish` | `Release` |
//! | `Failed` | `Held` | `Fail` | `Fail` | `Fail` | `Conclude` |
//! | `Failed` | `Lost` | `Fail` | `Release` | `Fail` | `Release` |
//! | `Interrupted` | `Held` | `Fail` | `Release` | `Fail` | `Release` |
//! | `Interrupted` | `Lost` | `Fail` | `Release` | `Release` | `Release` |

/// The recipe that a loop serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recipe {
    Queue,
    Schedule,
    Partitions,
    Election,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// It has returned, or exited with 0.
    Succeeded,
    /// It has an error of its own.
    Failed,
    /// An outage or the loss of its guard has caused its error, or it was abandoned.
    Interrupted,
    /// The program has cut its `run` short.
    Cancelled,
    /// The process could not start a thread for it.
    NotStarted,
}

/// The state of a job's guard when the job ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    Held,
    Lost,
    /// Lost to its longest hold.
    Overdue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Acknowledge the item, record the time, or give the partition back. That fails for a lost guard.
    Finish,
    /// Release the guard with the error: an item or a partition returns after a delay, and a time is recorded as failed.
    Fail,
    /// Release the guard, so that its work starts again.
    Release,
    /// Release the guard, and end the loop with the job's result.
    Conclude,
    /// Release the guard, and end the loop with an error.
    Abort,
}

pub(crate) fn action(recipe: Recipe, end: End, standing: Standing) -> Action {
    use End::{Cancelled, Failed, Interrupted, NotStarted, Succeeded};
    use Recipe::{Election, Partitions, Queue, Schedule};
    use Standing::{Held, Lost, Overdue};
    match (recipe, end, standing) {
        (_, Cancelled, _) => Action::Release,
        (Partitions, NotStarted, _) => Action::Fail,
        (_, NotStarted, _) => Action::Abort,
        (Queue | Schedule, _, Overdue) => Action::Fail,
        (Election, Succeeded | Failed, Held) => Action::Conclude,
        (Election, ..) | (Partitions, _, Overdue) => Action::Release,
        (_, Succeeded, _) => Action::Finish,
        (Schedule, Failed, Lost) | (Schedule, Interrupted, _) | (Partitions, Interrupted, Lost) => {
            Action::Release
        }
        (_, Failed | Interrupted, _) => Action::Fail,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_above_is_the_rule() {
        use End::*;
        let rows = include_str!("job.rs")
            .lines()
            .filter_map(|line| line.strip_prefix("//! | "));
        let rows = Vec::from_iter(rows.skip(1).map(|row| row.replace('`', "")));
        let recipes = [
            Recipe::Queue,
            Recipe::Schedule,
            Recipe::Partitions,
            Recipe::Election,
        ];
        for end in [Succeeded, Failed, Interrupted, Cancelled, NotStarted] {
            for standing in [Standing::Held, Standing::Lost, Standing::Overdue] {
                let keys = [format!("{end:?}"), format!("{standing:?}")];
                let applies = |row: &&String| {
                    (row.split(" | ").zip(&keys)).all(|(cell, key)| cell == "any" || cell == key)
                };
                let row = rows.iter().find(applies).unwrap();
                let actions = recipes.map(|recipe| format!("{:?}", action(recipe, end, standing)));
                assert!(
                    row.ends_with(&format!("{} |", actions.join(" | "))),
                    "{keys:?}: {row}"
                );
            }
        }
    }
}
