//! Works out the next response of one type.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;

use super::subscription::{Sent, Subscription};
use super::{Lookup, Protocol, Source, Versioned};

/// A response that may be split ends after this many bytes. gRPC's clients accept 4 MiB.
const RESPONSE_BYTES: usize = 1 << 20;

/// The content of a response.
#[derive(Default)]
pub(super) struct Plan {
    /// The resources that are new to the client, or owed to it.
    pub(super) changed: Vec<Arc<Versioned>>,
    /// The others, where leaving one out would delete it.
    pub(super) unchanged: Vec<Arc<Versioned>>,
    pub(super) removed: Vec<String>,
}

impl Subscription {
    /// The response that is due, which counts as sent. Only with `may_break` does it take away what a route may use.
    pub(super) fn plan(&mut self, source: &impl Source, may_break: bool) -> Option<Plan> {
        if self.acks.is_blocked {
            return None;
        }
        if may_break {
            self.touched.append(&mut self.deferred);
        }
        let plan = match (self.touched.is_empty(), self.is_set()) {
            (true, _) => None,
            (false, true) => self.plan_set(source, may_break),
            (false, false) => self.plan_names(source, may_break),
        };
        let Some(plan) = plan else {
            return self.plan_retry();
        };
        for one in &plan.changed {
            let sent = Sent::Here(one.clone());
            self.sent.insert(one.name().to_owned(), sent);
        }
        Some(plan)
    }

    /// Clusters and listeners.
    fn plan_set(&mut self, source: &impl Source, may_break: bool) -> Option<Plan> {
        self.touched.clear();
        self.is_held = true;
        let mut wanted = BTreeMap::new();
        if self.is_wildcard {
            let all = source.all(self.kind)?.into_iter();
            wanted.extend(all.map(|one| (one.name().to_owned(), one)));
        }
        let mut pending = BTreeSet::new();
        for name in &self.names {
            match source.get(self.kind, name) {
                Lookup::Pending if self.is_full_state() => return None,
                Lookup::Pending => drop(pending.insert(name.clone())),
                Lookup::Absent => {}
                Lookup::Present(one) => drop(wanted.insert(name.clone(), one)),
            }
        }
        self.is_held = false;

        let mut plan = Plan::default();
        let owed = take(&mut self.owed);
        let is_gone = |name: &&String| !wanted.contains_key(*name) && !pending.contains(*name);
        let gone = self.sent.keys().chain(&owed).filter(is_gone);
        self.deferred.clear();
        for name in gone.cloned().collect::<BTreeSet<_>>() {
            match self.sent.get(&name) {
                Some(sent) if !may_break && !owed.contains(&name) => {
                    if let Sent::Here(one) = sent {
                        plan.unchanged.push(one.clone());
                    }
                    self.deferred.insert(name);
                }
                _ => {
                    self.sent.remove(&name);
                    plan.removed.push(name);
                }
            }
        }
        for (name, one) in wanted {
            let is_known = self.sent.get(&name).is_some_and(|sent| sent.is(&one));
            if is_known && !owed.contains(&name) {
                plan.unchanged.push(one);
            } else {
                plan.changed.push(one);
            }
        }
        self.owed = owed.intersection(&pending).cloned().collect();
        if !self.is_full_state() {
            plan.unchanged.clear();
        }
        let is_due = take(&mut self.owes_wildcard);
        (is_due || !plan.changed.is_empty() || !plan.removed.is_empty()).then_some(plan)
    }

    /// The types whose resources are sent independently.
    fn plan_names(&mut self, source: &impl Source, may_break: bool) -> Option<Plan> {
        let (mut plan, mut bytes) = (Plan::default(), 0);
        while bytes < RESPONSE_BYTES
            && let Some(name) = self.touched.pop_first()
        {
            self.deferred.remove(&name);
            match source.get(self.kind, &name) {
                Lookup::Pending => {}
                Lookup::Absent => {
                    let is_news = self.sent.remove(&name).is_some() | self.owed.remove(&name);
                    if is_news && self.protocol == Protocol::Delta {
                        plan.removed.push(name);
                    }
                }
                Lookup::Present(one) => {
                    let is_owed = self.owed.remove(&name);
                    match self.sent.get(&name).filter(|_| !is_owed) {
                        Some(sent) if sent.is(&one) => {}
                        Some(_) if one.is_drained && !may_break => drop(self.deferred.insert(name)),
                        _ => {
                            bytes += one.resource.body.len();
                            plan.changed.push(one);
                        }
                    }
                }
            }
        }
        (!plan.changed.is_empty() || !plan.removed.is_empty()).then_some(plan)
    }

    fn plan_retry(&mut self) -> Option<Plan> {
        while let Some(name) = self.acks.retries.pop_first() {
            if let Some(Sent::Here(one)) = self.sent.get(&name) {
                return Some(Plan {
                    changed: vec![one.clone()],
                    ..Plan::default()
                });
            }
        }
        None
    }
}
