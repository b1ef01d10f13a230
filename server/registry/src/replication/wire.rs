//! Facts as messages, and back.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use prost::Message;
use quorate_proto::{convert, v1};
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::Run;
use crate::fact::Fact;
use crate::holders::User;
use crate::lease_clock::Moment;
use crate::owner::Keeper;
use crate::record::{Record, packed_id};
use crate::revisions::LATEST;
use crate::view::Tombstone;

/// A message of this many bytes is sent, and the rest follows.
pub(super) const FULL: usize = 512 << 10;

/// Facts on their way into a message.
#[derive(Default)]
pub(super) struct Parcel {
    facts: v1::RegistryFacts,
    /// Numbers of the runs.
    runs: HashMap<(u64, u64), u32>,
    /// Numbers of the users.
    users: HashMap<Arc<str>, u32>,
    /// On the lease clock.
    now: u64,
    bytes: usize,
    last_key: Option<Arc<ServiceKey>>,
}

// === impl Parcel ===

impl Parcel {
    pub(super) fn new(now: u64) -> Self {
        Self {
            now,
            ..Self::default()
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= FULL
    }

    pub(super) fn add(&mut self, key: &Arc<ServiceKey>, fact: &Fact) {
        if self.last_key.as_ref().is_none_or(|last| last != key) {
            self.facts.services.push(v1::RegistryServiceFacts {
                service: Some((&**key).into()),
                ..Default::default()
            });
            self.bytes += 8 + key.namespace().len() + key.name().len();
            self.last_key = Some(key.clone());
        }
        match fact {
            Fact::Instance {
                record,
                claim,
                keeper,
            } => {
                let instance = v1::RegistryInstance {
                    claim: *claim,
                    run: self.number(&keeper.run),
                    leased: keeper.leased,
                    user: keeper
                        .user
                        .as_ref()
                        .map_or(0, |user| self.user_number(user)),
                    bound_at: keeper.bound_at,
                    ..record.to_peer()
                };
                self.bytes += instance.encoded_len();
                self.last().instances.push(instance);
            }
            Fact::Removal(tombstone) => {
                let removal = v1::RegistryRemoval {
                    removal: Some(tombstone.into()),
                    claim: tombstone.claim,
                    member_id: tombstone.member,
                    presumed: tombstone.presumed,
                    only_if_owned: false,
                };
                self.bytes += removal.encoded_len();
                self.last().removals.push(removal);
            }
        }
    }

    pub(super) fn into_facts(self) -> v1::RegistryFacts {
        self.facts
    }

    fn last(&mut self) -> &mut v1::RegistryServiceFacts {
        let services = &mut self.facts.services;
        services.last_mut().expect("the caller has put one there")
    }

    fn user_number(&mut self, user: &User) -> u32 {
        *self.users.entry(user.name.clone()).or_insert_with(|| {
            self.bytes += user.name.len();
            self.facts.users.push(user.name.to_string());
            self.facts.users.len() as u32
        })
    }

    fn number(&mut self, run: &Run) -> u32 {
        let (runs, now) = (&mut self.facts.runs, self.now);
        let identity = (run.member, run.epoch);
        *self.runs.entry(identity).or_insert_with(|| {
            runs.push(run.to_wire(now));
            runs.len() as u32 - 1
        })
    }
}

// === impl Run ===

impl Run {
    pub(super) fn to_wire(&self, now: u64) -> v1::RegistryRun {
        v1::RegistryRun {
            member_id: self.member,
            epoch: self.epoch,
            silent_ms: u32::try_from(self.silence(now)).unwrap_or(u32::MAX),
        }
    }
}

/// Service and id of the instances among some facts; and of the removals, if they are wanted.
pub(super) fn names(
    facts: &v1::RegistryFacts,
    with_removals: bool,
) -> HashSet<(Arc<ServiceKey>, Vec<u8>)> {
    let mut names = HashSet::new();
    for service in &facts.services {
        if let Ok(key) = convert::service_key(service.service.as_ref()).map(Arc::new) {
            let there = service.instances.iter().map(|one| packed_id(&one.packed));
            let removals = service.removals.iter().filter(|_| with_removals);
            let gone = removals.filter_map(|one| Some(one.removal.as_ref()?.id.as_bytes()));
            names.extend(there.chain(gone).map(|id| (key.clone(), id.to_vec())));
        }
    }
    names
}

/// Reads the facts of one service.
pub(super) fn read(
    service: v1::RegistryServiceFacts,
    runs: &[Arc<Run>],
    users: &[Arc<User>],
    moment: Moment,
) -> impl Iterator<Item = Result<Fact, Error>> {
    let instances = service.instances.into_iter();
    let instances = instances.map(|wire| instance(wire, runs, users));
    let removals = service.removals.into_iter();
    instances.chain(removals.map(move |wire| removal(wire, moment)))
}

/// The user with this number in a parcel. The numbers begin at 1, and 0 is nobody.
pub(super) fn user_at<T>(users: &[T], number: u32) -> Option<&T> {
    users.get((number as usize).checked_sub(1)?)
}

fn instance(
    wire: v1::RegistryInstance,
    runs: &[Arc<Run>],
    users: &[Arc<User>],
) -> Result<Fact, Error> {
    let run = runs.get(wire.run as usize);
    let run = run
        .ok_or_else(|| invalid("has an unknown node incarnation"))?
        .clone();
    check_revisions(wire.revision, wire.claim)?;
    Ok(Fact::Instance {
        claim: wire.claim,
        keeper: Keeper {
            run,
            leased: wire.leased,
            user: user_at(users, wire.user).cloned(),
            bound_at: wire.bound_at,
        },
        record: Arc::new(Record::from_peer(wire)?),
    })
}

fn removal(wire: v1::RegistryRemoval, moment: Moment) -> Result<Fact, Error> {
    let removal = wire
        .removal
        .ok_or_else(|| invalid("has no removal record"))?;
    let reason = convert::removal_reason(removal.reason);
    check_revisions(removal.revision, wire.claim)?;
    Ok(Fact::Removal(Tombstone {
        reason: reason.ok_or_else(|| invalid("has no removal reason"))?,
        id: removal.id.into(),
        revision: removal.revision,
        claim: wire.claim,
        member: wire.member_id,
        presumed: wire.presumed,
        made: moment.lease,
        at: std::time::Duration::from_millis(removal.removed_at_ms),
    }))
}

fn check_revisions(revision: u64, claim: u64) -> Result<(), Error> {
    if revision.max(claim) < LATEST {
        Ok(())
    } else {
        Err(invalid("has a revision too far in the future"))
    }
}

fn invalid(what: &str) -> Error {
    Error::new(
        ErrorCode::InvalidArgument,
        format!("a replicated update from another node {what}"),
    )
}
