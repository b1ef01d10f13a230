//! A client's subscription to one type of resource, and what it has been sent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_types::{Error, ErrorCode};

use super::acks::Acks;
use super::message::parse_version;
use super::{Names, Protocol, Received, Request, Versioned};
use crate::Kind;

/// The most names of one type on one stream.
pub const MAX_NAMES: usize = 20_000;
/// The longest name.
pub const MAX_NAME_BYTES: usize = 1_024;

const WILDCARD: &str = "*";

/// A resource that the client has.
#[derive(Debug)]
pub(super) enum Sent {
    Here(Arc<Versioned>),
    /// On an earlier stream, in this version.
    Earlier(Option<u64>),
}

impl Sent {
    pub(super) fn is(&self, resource: &Versioned) -> bool {
        match self {
            Self::Here(sent) => sent.version == resource.version,
            Self::Earlier(version) => *version == Some(resource.version),
        }
    }
}

#[derive(Debug)]
pub(super) struct Subscription {
    pub(super) kind: Kind,
    pub(super) protocol: Protocol,
    /// Whether the client has ever named a resource. Until then, no names mean the wildcard.
    has_named: bool,
    is_started: bool,
    pub(super) is_wildcard: bool,
    pub(super) names: BTreeSet<String>,
    pub(super) sent: BTreeMap<String, Sent>,
    /// The names that may have changed. For clusters and listeners only [`WILDCARD`], since they are compared as a set.
    pub(super) touched: BTreeSet<String>,
    /// The names that get a response even if they have not changed.
    pub(super) owed: BTreeSet<String>,
    /// A new wildcard subscription gets a response even if that is empty.
    pub(super) owes_wildcard: bool,
    /// Removals, and drained endpoints, that wait until no route leads to them.
    pub(super) deferred: BTreeSet<String>,
    /// Whether the set cannot be sent, because a part of it is pending.
    pub(super) is_held: bool,
    pub(super) acks: Acks,
}

impl Subscription {
    pub(super) fn new(kind: Kind, protocol: Protocol) -> Self {
        Self {
            kind,
            protocol,
            has_named: false,
            is_started: false,
            is_wildcard: false,
            names: BTreeSet::new(),
            sent: BTreeMap::new(),
            touched: BTreeSet::new(),
            owed: BTreeSet::new(),
            owes_wildcard: false,
            deferred: BTreeSet::new(),
            is_held: false,
            acks: Acks::default(),
        }
    }

    /// Whether the type has a wildcard and removals.
    pub(super) fn is_set(&self) -> bool {
        matches!(self.kind, Kind::Cluster | Kind::Listener)
    }

    /// Whether a response deletes the resources that it leaves out.
    pub(super) fn is_full_state(&self) -> bool {
        self.is_set() && self.protocol == Protocol::StateOfTheWorld
    }

    pub(super) fn touch(&mut self, name: &str) {
        if self.is_wildcard || self.names.contains(name) {
            let name = if self.is_set() { WILDCARD } else { name };
            self.touched.insert(name.to_owned());
        }
    }

    /// Has a resource sent again, if the client subscribes to it.
    pub(super) fn owe(&mut self, name: &str) {
        if self.is_wildcard || self.names.contains(name) {
            self.owed.insert(name.to_owned());
            self.touch(name);
        }
    }

    pub(super) fn receive(&mut self, request: Request) -> Result<Received, Error> {
        let form = (self.kind, self.is_full_state());
        let acknowledge = |nonce| self.acks.receive(form, nonce, request.error);
        let mut received = Received {
            rejection: request.nonce.and_then(acknowledge),
            ..Received::default()
        };
        let was_wildcard = self.is_wildcard;
        match request.names {
            Names::All(names) => self.replace(names, &mut received)?,
            Names::Changed {
                subscribe,
                unsubscribe,
                known,
            } => self.change(subscribe, unsubscribe, known, &mut received)?,
        }
        self.is_started = true;
        if self.is_wildcard && !was_wildcard {
            self.owes_wildcard = true;
            self.touch(WILDCARD);
        }
        let has_shrunk = !received.dropped.is_empty() || (was_wildcard && !self.is_wildcard);
        if has_shrunk && !self.is_wildcard {
            self.forget_unsubscribed();
        }
        // Envoy does not acknowledge a response that arrives when it subscribes to nothing.
        if self.names.is_empty() && !self.is_wildcard {
            self.acks = Acks::default();
        } else if !received.added.is_empty() {
            self.acks.is_blocked = false;
        }
        if request.nonce.is_some() {
            self.acks.retain(|name| self.sent.contains_key(name));
        }
        Ok(received)
    }

    fn replace(&mut self, names: Vec<String>, received: &mut Received) -> Result<(), Error> {
        check(names.len(), &names)?;
        self.has_named |= !names.is_empty();
        let mut names = BTreeSet::from_iter(names);
        self.is_wildcard = (names.remove(WILDCARD) || !self.has_named) && self.is_set();
        if names != self.names {
            received.added = names.difference(&self.names).cloned().collect();
            received.dropped = self.names.difference(&names).cloned().collect();
            self.names = names;
            for name in &received.added {
                self.owe(name);
            }
            for name in &received.dropped {
                self.touch(name);
            }
        }
        Ok(())
    }

    fn change(
        &mut self,
        subscribe: Vec<String>,
        unsubscribe: Vec<String>,
        known: BTreeMap<String, String>,
        received: &mut Received,
    ) -> Result<(), Error> {
        check(subscribe.len(), &subscribe)?;
        check(known.len(), known.keys())?;
        if !self.is_started {
            self.is_wildcard = subscribe.is_empty() && self.is_set();
        }
        for name in unsubscribe {
            if name == WILDCARD {
                self.is_wildcard = false;
            } else if self.names.remove(&name) {
                // The client cannot know whether the wildcard still covers it.
                self.owe(&name);
                received.dropped.push(name);
            }
        }
        for name in subscribe {
            if name == WILDCARD {
                self.is_wildcard = self.is_set();
                continue;
            }
            let is_new = self.names.insert(name.clone());
            self.owe(&name);
            received.added.extend(is_new.then_some(name));
        }
        if !self.is_started {
            let known = known.into_iter();
            let known = known.filter(|(name, _)| self.is_wildcard || self.names.contains(name));
            let known = known.map(|(name, version)| (name, Sent::Earlier(parse_version(&version))));
            self.sent = known.collect();
        }
        check(self.names.len().max(self.owed.len()), [])
    }

    fn forget_unsubscribed(&mut self) {
        let names = &self.names;
        self.sent.retain(|name, _| names.contains(name));
        self.acks.retain(|name| names.contains(name));
        for set in [&mut self.touched, &mut self.owed, &mut self.deferred] {
            set.retain(|name| names.contains(name));
        }
        self.owes_wildcard = false;
        if self.is_set() {
            // The set may have been held for a name that is gone.
            self.touched = BTreeSet::from([WILDCARD.to_owned()]);
        }
    }
}

fn check<'a>(count: usize, names: impl IntoIterator<Item = &'a String>) -> Result<(), Error> {
    if count > MAX_NAMES {
        let message = format!(
            "subscription limit reached ({MAX_NAMES} names of one type per xDS stream); subscribe to fewer resources"
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, message));
    }
    if names.into_iter().any(|name| name.len() > MAX_NAME_BYTES) {
        let message = format!("a resource name exceeds {MAX_NAME_BYTES} bytes");
        return Err(Error::new(ErrorCode::InvalidArgument, message));
    }
    Ok(())
}
