//! One ADS stream, in the state-of-the-world or the delta protocol. Pure: the server feeds it and sends its responses.
//!
//! ```text
//! requests ──► Stream ──► View: the services in use ◄── Translated, shared by all streams
//!                │          │ Source
//!                └──────► Machine: what to send, and when ──► responses
//! ```
//!
//! - `message`: requests and responses of both protocols; `source`: where resources come from;
//! - `machine`: the order of the types; `subscription`, `plan`, `acks`: the state of one type;
//! - `secrets`: sends rejected secrets again;
//! - `view`: resolves names to services; `translated`: the encoded resources of one service.

mod acks;
mod machine;
mod message;
mod plan;
mod secrets;
mod source;
mod subscription;
mod translated;
mod view;

use std::sync::Arc;

use quorate_types::{Error, ServiceKey};

pub use self::acks::Rejection;
pub use self::machine::{Machine, Received};
pub use self::message::{Names, Protocol, Request, Response};
pub use self::source::{Lookup, Source, Versioned};
pub use self::subscription::{MAX_NAME_BYTES, MAX_NAMES};
pub use self::translated::{ProxyResources, Translated};
use self::view::View;
pub use self::view::{MAX_SERVICES, Supply};
use crate::{Dialect, Kind};

/// A client's subscriptions, and the services behind them.
#[derive(Debug)]
pub struct Stream {
    machine: Machine,
    view: View,
    name_bytes: usize,
}

impl Stream {
    /// A stream that has no subscriptions, and no proxy resources.
    #[must_use]
    pub fn new(protocol: Protocol, dialect: Dialect) -> Self {
        Self {
            machine: Machine::new(protocol),
            view: View::new(dialect),
            name_bytes: 0,
        }
    }

    /// Applies a request, and returns the rejection that it reports.
    ///
    /// # Errors
    /// `ResourceExhausted` or `InvalidArgument` if the request exceeds a limit. The stream must end then.
    pub fn receive(&mut self, request: Request) -> Result<Option<Rejection>, Error> {
        let Some(kind) = request.kind else {
            return Ok(None);
        };
        let received = self.machine.receive(kind, request)?;
        // A name is kept in up to four sets.
        let bytes = |names: &[String]| {
            names
                .iter()
                .map(|it| 4 * (size_of::<String>() + it.len()))
                .sum::<usize>()
        };
        self.name_bytes =
            (self.name_bytes + bytes(&received.added)).saturating_sub(bytes(&received.dropped));
        for name in received.dropped {
            self.view.unsubscribe(kind, name, &mut self.machine);
        }
        for name in received.added {
            self.view.subscribe(kind, name, &mut self.machine);
        }
        self.view.check_size()?;
        Ok(received.rejection)
    }

    /// The memory that the subscribed names take, about.
    #[must_use]
    pub fn name_bytes(&self) -> usize {
        self.name_bytes
    }

    /// Sets the services whose clusters the client gets without naming them.
    ///
    /// # Errors
    /// `ResourceExhausted` if the stream then uses more than [`MAX_SERVICES`].
    pub fn set_upstreams(&mut self, services: &[ServiceKey]) -> Result<(), Error> {
        self.view.set_upstreams(services, &mut self.machine);
        self.view.check_size()
    }

    /// Sets the resources of a gateway or a sidecar; `None` while they are not known.
    pub fn set_proxy_resources(&mut self, resources: Option<Arc<ProxyResources>>) {
        self.view.set_proxy(resources, &mut self.machine);
    }

    /// The services that the stream may have started or stopped to use since the last call.
    pub fn take_changed_services(&mut self) -> impl Iterator<Item = ServiceKey> + use<> {
        self.view.take_changed()
    }

    /// A service's state in this stream; `None` if the stream does not use the service.
    #[must_use]
    pub fn supply(&self, service: &ServiceKey) -> Option<&Supply> {
        self.view.supply(service)
    }

    /// Replaces what the stream has of a service that it uses. Returns whether the service's routes have changed.
    pub fn set_supply(&mut self, service: &ServiceKey, supply: Supply) -> bool {
        self.view.set_supply(service, supply, &mut self.machine)
    }

    /// The services in use, by name.
    pub fn services(&self) -> impl Iterator<Item = (&ServiceKey, &Supply)> {
        self.view.services()
    }

    /// Has the rejected secrets sent again, because their files may exist by now.
    pub fn retry_secrets(&mut self) {
        self.machine.retry_secrets();
    }

    /// The responses that are due, in order.
    pub fn flush(&mut self) -> Vec<Response> {
        self.machine.flush(&self.view)
    }

    /// Whether the client has responded to everything that there is to send.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.machine.is_settled()
    }

    /// The resources whose latest version the client has rejected, each with the client's message.
    pub fn rejected(&self) -> impl Iterator<Item = (Kind, &str, &str)> {
        self.machine.rejected()
    }
}
