//! Orders the responses of all types, so that a client never has a route to a cluster that it lacks.
//!
//! Make before break: secrets, clusters, endpoints, listeners and routes are sent in this order. Clusters are removed,
//! and endpoints drained, after the client has acknowledged the routes.
//!
//! A changed cluster's endpoints are sent again, because Envoy waits for them. A new name is answered without waiting
//! for the response in flight, because Envoy does not acknowledge a response that finds it without subscriptions.

use quorate_types::Error;

use super::subscription::Subscription;
use super::{Protocol, Rejection, Request, Response, Source};
use crate::Kind;

/// The protocol state of one stream.
#[derive(Debug)]
pub struct Machine {
    /// In the order of [`Kind::ALL`].
    subscriptions: [Subscription; Kind::ALL.len()],
    last_nonce: u64,
}

/// The effect of a request.
#[derive(Debug, Default)]
pub struct Received {
    /// The names that the client no longer subscribes to. Apply them first.
    pub dropped: Vec<String>,
    /// The names that it now subscribes to.
    pub added: Vec<String>,
    /// Present if the request is a NACK.
    pub rejection: Option<Rejection>,
}

impl Machine {
    /// A stream without subscriptions.
    #[must_use]
    pub fn new(protocol: Protocol) -> Self {
        Self {
            subscriptions: Kind::ALL.map(|kind| Subscription::new(kind, protocol)),
            last_nonce: 0,
        }
    }

    /// Applies a request of one type.
    ///
    /// # Errors
    /// `ResourceExhausted` or `InvalidArgument` if the request exceeds a limit. The stream must end then.
    pub fn receive(&mut self, kind: Kind, request: Request) -> Result<Received, Error> {
        self.subscriptions[kind as usize].receive(request)
    }

    /// Notes that a resource may have changed. For clusters and listeners, `*` stands for the wildcard's set.
    pub fn touch(&mut self, kind: Kind, name: &str) {
        self.subscriptions[kind as usize].touch(name);
    }

    /// Notes that any resource of a type may have changed.
    pub fn touch_all(&mut self, kind: Kind) {
        let subscription = &mut self.subscriptions[kind as usize];
        subscription.touch("*");
        subscription.touched.extend(subscription.names.clone());
    }

    pub(super) fn retry_secrets(&mut self) {
        self.subscriptions[Kind::Secret as usize].retry_secrets();
    }

    /// The responses that are due, in order. They count as sent.
    pub fn flush(&mut self, source: &impl Source) -> Vec<Response> {
        let mut responses = Vec::new();
        let mut send = |machine: &mut Self, kinds: &[Kind], may_break| {
            for kind in kinds {
                machine.send(*kind, source, may_break, &mut responses);
            }
        };
        let may_break = self.are_routes_settled();
        send(self, &[Kind::Secret], true);
        send(self, &[Kind::Cluster, Kind::Endpoints], may_break);
        if self.are_clusters_ready() {
            send(self, &[Kind::Listener, Kind::Routes], true);
        }
        if !may_break && self.are_routes_settled() {
            send(self, &[Kind::Cluster, Kind::Endpoints], true);
        }
        responses
    }

    /// Whether the client has responded to everything that there is to send.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let mut all = self.subscriptions.iter();
        all.all(|one| !one.is_held && !one.acks.is_blocked && one.touched.is_empty())
    }

    /// The resources whose latest version the client has rejected, each with the client's message.
    pub fn rejected(&self) -> impl Iterator<Item = (Kind, &str, &str)> {
        self.subscriptions.iter().flat_map(|one| {
            let rejected = one.acks.rejected.iter();
            rejected.map(|(name, message)| (one.kind, &**name, &**message))
        })
    }

    fn send(&mut self, kind: Kind, source: &impl Source, may_break: bool, to: &mut Vec<Response>) {
        while let Some(mut plan) = self.subscriptions[kind as usize].plan(source, may_break) {
            let names = plan.changed.iter().map(|one| one.name().to_owned());
            let names: Vec<_> = names.collect();
            if kind == Kind::Cluster {
                // Envoy does not use a changed cluster until it gets the endpoints again.
                for name in &names {
                    self.subscriptions[Kind::Endpoints as usize].owe(name);
                }
            }
            self.last_nonce += 1;
            let subscription = &mut self.subscriptions[kind as usize];
            subscription.acks.sent(self.last_nonce, names);
            // The rest of a split response follows immediately.
            subscription.acks.is_blocked = subscription.touched.is_empty();
            plan.changed.append(&mut plan.unchanged);
            to.push(Response {
                kind,
                nonce: self.last_nonce,
                resources: plan.changed,
                removed: plan.removed,
            });
        }
    }

    /// Envoy acknowledges new clusters when they have their endpoints.
    fn are_clusters_ready(&self) -> bool {
        let [_, clusters, endpoints, ..] = &self.subscriptions;
        !clusters.is_held && !clusters.acks.is_blocked && endpoints.touched.is_empty()
    }

    /// Routes that wait for a pending service do not count: dead endpoints must go meanwhile.
    fn are_routes_settled(&self) -> bool {
        let [_, clusters, _, listeners, routes] = &self.subscriptions;
        let is_held = clusters.is_held && clusters.touched.is_empty();
        let is_settled =
            |one: &Subscription| !one.acks.is_blocked && (one.touched.is_empty() || is_held);
        is_settled(listeners) && is_settled(routes)
    }
}
