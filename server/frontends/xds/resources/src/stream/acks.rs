//! The responses of one type that await the client's ACK or NACK, and the resources that it has rejected.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::Kind;

/// Maximum number of unacknowledged responses to track. The oldest are forgotten. There are several only while a
/// client adds names faster than it acknowledges.
const MAX_IN_FLIGHT: usize = 16;
/// The characters that are kept of a client's error message.
const MAX_MESSAGE: usize = 1_024;

/// A response that the client has rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The response's type.
    pub kind: Kind,
    /// The resources that were new in it; `*` if there were none.
    pub names: Vec<String>,
    /// The client's error message on one line. It is untrusted text.
    pub message: Arc<str>,
}

#[derive(Debug, Default)]
pub(super) struct Acks {
    /// The nonce and the changed resources of each response, the oldest first.
    in_flight: VecDeque<(u64, Vec<String>)>,
    /// Whether the next response waits for an ACK or a NACK. Changes are merged meanwhile.
    pub(super) is_blocked: bool,
    pub(super) rejected: BTreeMap<String, Arc<str>>,
    /// The resources of a rejected response, to be sent again one by one, so that a bad one holds back no other.
    pub(super) retries: BTreeSet<String>,
}

impl Acks {
    pub(super) fn sent(&mut self, nonce: u64, names: Vec<String>) {
        if self.in_flight.len() == MAX_IN_FLIGHT {
            self.in_flight.pop_front();
        }
        for name in &names {
            self.retries.remove(name);
        }
        self.in_flight.push_back((nonce, names));
        self.is_blocked = true;
    }

    /// Applies an ACK or a NACK. A nonce that is unknown, or was acknowledged before, means nothing.
    pub(super) fn receive(
        &mut self,
        (kind, is_full_state): (Kind, bool),
        nonce: u64,
        error: Option<String>,
    ) -> Option<Rejection> {
        let position = self.in_flight.iter().position(|(sent, _)| *sent == nonce)?;
        let (_, mut names) = self.in_flight.drain(..=position).next_back()?;
        self.is_blocked &= !self.in_flight.is_empty();
        self.rejected.remove("*");
        let Some(error) = error else {
            if is_full_state {
                self.rejected.clear();
            }
            for name in &names {
                self.rejected.remove(name);
            }
            return None;
        };
        if names.is_empty() {
            names.push("*".to_owned());
        } else if names.len() > 1 && !is_full_state {
            self.retries.extend(names.iter().cloned());
        }
        let error: String = error.chars().take(MAX_MESSAGE).collect();
        let message: Arc<str> = error.lines().collect::<Vec<_>>().join(" ").into();
        let rejected = names.iter().map(|name| (name.clone(), message.clone()));
        self.rejected.extend(rejected);
        Some(Rejection {
            kind,
            names,
            message,
        })
    }

    /// Forgets the rejections of resources that the client no longer has.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.rejected.retain(|name, _| name == "*" || is_kept(name));
        self.retries.retain(|name| is_kept(name));
    }
}
