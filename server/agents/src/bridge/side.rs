//! The copies in one registry: writing what a plan says, and renewing them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use futures::future::ok;
use futures::{FutureExt as _, TryFutureExt as _};
use tokio::time::{Instant, sleep};

use super::arguments::RunArguments;
use super::plan::{Entry, Key, Plan, Put};
use super::registry::{Call, Registry, each};
use super::report::{Finding, Kind};

/// The pause before a write that was rejected, or that a cached list does not show yet, is repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Side<'a> {
    pub(super) registry: &'a dyn Registry,
    /// The kind of finding for a copy that differs from the plan.
    difference: Kind,
    /// The listed copies to renew.
    pub(super) kept: RefCell<BTreeMap<Key, Entry>>,
    /// The new copies, which could expire before the next comparison lists them.
    added: RefCell<BTreeMap<Key, Entry>>,
    /// The copies whose originals this term has seen until they left. Any other may be a program with a copy's marks.
    witnessed: RefCell<BTreeSet<Key>>,
    attempts: RefCell<BTreeMap<Key, Attempt>>,
    pub(super) renewal_problem: RefCell<Option<Finding>>,
}

#[derive(PartialEq)]
enum Goal {
    /// With the copy's digest.
    Put(Option<String>),
    Remove,
    Retire,
}

/// The latest write of a copy that still differs.
struct Attempt {
    goal: Goal,
    at: Instant,
    rejection: Option<String>,
}

/// The detail names the instance, because it is also a line of the log.
fn problem(action: &str, entry: &Entry, why: &str) -> Finding {
    let (service, address) = entry.place();
    Finding::about(
        Kind::Problem,
        entry,
        &format!("cannot {action} {address} in {service}: {why}"),
    )
}

impl<'a> Side<'a> {
    pub(super) fn new(registry: &'a dyn Registry, difference: Kind) -> Self {
        Self {
            registry,
            difference,
            kept: RefCell::default(),
            added: RefCell::default(),
            witnessed: RefCell::default(),
            attempts: RefCell::default(),
            renewal_problem: RefCell::default(),
        }
    }

    /// The services that have copies here, or should.
    pub(super) fn services(&self) -> BTreeSet<String> {
        let (kept, witnessed) = (self.kept.borrow(), self.witnessed.borrow());
        kept.keys()
            .chain(&*witnessed)
            .map(|key| key.0.clone())
            .collect()
    }

    fn put<'b>(&'b self, put: &'b Put) -> Call<'b, ()> {
        let note = |(): &()| {
            if put.replaces.is_none() {
                (self.added.borrow_mut()).insert(put.copy.key(), put.copy.clone());
            }
        };
        self.registry.put(put).inspect_ok(note).boxed_local()
    }

    /// Returns the differences that the plan has found.
    pub(super) async fn apply(&self, plan: Option<Plan>) -> Vec<Finding> {
        // A registry that was unreachable may have lost the earlier writes.
        let mut earlier = self.attempts.take();
        let mut left = self.witnessed.take();
        let Some(plan) = plan else { return Vec::new() };
        left = &left & &plan.removals.iter().map(Entry::key).collect();
        self.witnessed.replace(&plan.wanted | &left);
        self.added.take();
        (self.kept).replace(plan.kept.into_iter().map(|one| (one.key(), one)).collect());
        let puts = plan.puts.iter().map(|put| (&put.copy, Some(put)));
        // An instance whose id has changed gets its new copy before it loses the old one.
        let steps = [
            Vec::from_iter(puts),
            plan.removals.iter().map(|copy| (copy, None)).collect(),
        ];
        let (mut attempts, mut findings) = (BTreeMap::new(), Vec::new());
        for step in &steps {
            let mut due = Vec::new();
            for &(copy, put) in step {
                let goal = match put {
                    Some(_) => Goal::Put(copy.digest().cloned()),
                    // Haste only helps callers that have another instance.
                    None if left.contains(&copy.key()) && plan.served.contains(&copy.service) => {
                        Goal::Remove
                    }
                    None => Goal::Retire,
                };
                match earlier.remove(&copy.key()) {
                    Some(last) if last.goal == goal && last.at.elapsed() < REPEAT_INTERVAL => {
                        attempts.insert(copy.key(), last);
                    }
                    _ => due.push((copy, put, goal)),
                }
            }
            let results = each(&due, |(copy, put, goal)| match (put, goal) {
                (Some(put), _) => self.put(put),
                (None, Goal::Remove) => self.registry.remove(copy),
                (None, _) => self.registry.retire(copy),
            });
            let results = results
                .await
                .map_err(|trouble| findings.push(Finding::problem(trouble)));
            for ((copy, _, goal), result) in due.into_iter().zip(results.unwrap_or_default()) {
                let attempt = Attempt {
                    goal,
                    at: Instant::now(),
                    rejection: result.err().map(|why| why.to_string()),
                };
                attempts.insert(copy.key(), attempt);
            }
        }
        for &(copy, put) in steps.iter().flatten() {
            let state = match put.map(|put| &put.replaces) {
                Some(None) => "the copy is missing",
                Some(Some(_)) => "the copy is outdated",
                None => "the copy is left over",
            };
            let detail = match attempts
                .get(&copy.key())
                .and_then(|one| one.rejection.as_ref())
            {
                Some(why) => {
                    findings.push(problem("change the copy of", copy, why));
                    format!("{state}: {why}")
                }
                None => state.to_owned(),
            };
            findings.push(Finding::about(self.difference, copy, &detail));
        }
        for (original, why) in &plan.impossible {
            findings.push(problem("copy", original, why));
            findings.push(Finding::about(
                self.difference,
                original,
                &format!("cannot be copied: {why}"),
            ));
        }
        for (copy, keys) in &plan.shortened {
            let detail = format!("the copy lacks metadata that the registry cannot store: {keys}");
            findings.push(Finding::about(self.difference, copy, &detail));
        }
        self.attempts.replace(attempts);
        findings
    }

    pub(super) async fn renew(&self, arguments: &RunArguments) -> Infallible {
        let interval = (arguments.keep.as_duration() / 3).min(self.registry.renewal_interval());
        loop {
            let all = [&self.kept, &self.added];
            let copies = all
                .map(|some| Vec::from_iter(some.borrow().values().cloned()))
                .concat();
            // A beat for a copy that has been removed meanwhile would bring it back.
            let results = each(&copies, |copy| {
                let key = copy.key();
                match all.iter().any(|some| some.borrow().contains_key(&key)) {
                    true => self.registry.renew(copy),
                    false => ok(()).boxed_local(),
                }
            });
            let result: Result<(), _> = results.await.and_then(|all| all.into_iter().collect());
            // The copies that a process finds at its start may be about to expire.
            let is_done = result.is_ok() && !copies.is_empty();
            self.renewal_problem
                .replace(result.err().map(Finding::problem));
            sleep(if is_done {
                interval
            } else {
                interval.min(arguments.interval)
            })
            .await;
        }
    }
}
