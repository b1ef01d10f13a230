//! Makes a connection's account available to its handlers. A request extension would cost three allocations per request.

use std::cell::RefCell;
use std::mem;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::Response;
use tonic::body::Body;

use super::body::{Chunk, Metered};
use super::{Account, Hold};
use crate::forwarded::Forwarded;

thread_local! {
    static CURRENT: RefCell<Scope> = RefCell::default();
}

/// The context of one request, while its handler or its response body is polled. Outside of one, nothing is counted.
#[derive(Default)]
pub struct Scope {
    account: Option<Arc<Account>>,
    /// Room that was taken for the bytes that come next.
    holds: Vec<Hold>,
    /// The client as an edge node describes it, if one has forwarded the request.
    forwarded: Option<Forwarded>,
}

impl Scope {
    pub fn new(account: Option<Arc<Account>>) -> Self {
        Self {
            account,
            holds: Vec::new(),
            forwarded: None,
        }
    }

    /// A scope for a task that continues the current request.
    pub(crate) fn inherit() -> Self {
        Self {
            forwarded: Self::forwarded(),
            ..Self::new(Self::account())
        }
    }

    pub(crate) fn forwarded() -> Option<Forwarded> {
        CURRENT.with_borrow(|scope| scope.forwarded)
    }

    /// From now on, the current request's client is the one that an edge node describes in these headers.
    pub(crate) fn set_forwarded(headers: &http::HeaderMap) {
        let forwarded = Forwarded::read(headers, Self::source());
        CURRENT.with_borrow_mut(|scope| scope.forwarded = Some(forwarded));
    }

    /// Runs a handler in this scope, and its response body too.
    pub async fn respond<E>(
        mut self,
        handler: impl Future<Output = Result<Response<Body>, E>>,
    ) -> Result<Response<Metered>, E> {
        let mut handler = pin!(handler);
        let response = std::future::poll_fn(|context| self.poll(handler.as_mut(), context)).await?;
        Ok(response.map(|body| Metered { body, scope: self }))
    }

    /// Runs a future in this scope. It is boxed so that its state is stored once.
    pub async fn run<F: Future + ?Sized>(mut self, mut future: Pin<Box<F>>) -> F::Output {
        std::future::poll_fn(|context| self.poll(future.as_mut(), context)).await
    }

    /// The account of the request that is being polled.
    pub fn account() -> Option<Arc<Account>> {
        CURRENT.with_borrow(|scope| scope.account.clone())
    }

    /// The client address of the request that is being polled.
    pub fn source() -> Option<std::net::IpAddr> {
        CURRENT.with_borrow(|scope| match scope.forwarded {
            Some(client) => client.source,
            None => scope.account.as_ref()?.source.get().copied(),
        })
    }

    /// The client certificate of the current request, if it names a user under `--client-cert-auth`.
    pub fn certificate() -> Option<Arc<quorate_server_node::tls::UserCertificate>> {
        CURRENT.with_borrow(|scope| {
            let account = scope.account.as_ref().filter(|_| scope.forwarded.is_none());
            account?.tls.get()?.certificate.clone()
        })
    }

    /// Whether the current request arrived over TLS.
    pub fn is_tls() -> bool {
        CURRENT.with_borrow(|scope| {
            let account = scope.account.as_ref();
            match scope.forwarded {
                Some(client) => client.is_tls,
                None => account.is_some_and(|account| account.tls.get().is_some()),
            }
        })
    }

    /// A number for the current request's connection that no other open connection has.
    pub fn connection() -> usize {
        CURRENT.with_borrow(|scope| {
            scope
                .account
                .as_ref()
                .map_or(0, |account| Arc::as_ptr(account).addr())
        })
    }

    /// Keeps room taken until the next bytes of the current response are sent.
    pub(super) fn attach(hold: Hold) {
        if hold.bytes() > 0 {
            CURRENT.with_borrow_mut(|scope| scope.holds.push(hold));
        }
    }

    /// Counts bytes of the current response until they are sent.
    pub fn meter(bytes: Bytes) -> Chunk {
        CURRENT.with_borrow_mut(|scope| {
            Chunk::new(bytes, scope.account.as_ref(), mem::take(&mut scope.holds))
        })
    }

    pub(super) fn enter<T>(&mut self, work: impl FnOnce() -> T) -> T {
        self.swap();
        let _entered = Entered(self);
        work()
    }

    fn poll<F: Future + ?Sized>(
        &mut self,
        future: Pin<&mut F>,
        context: &mut Context<'_>,
    ) -> Poll<F::Output> {
        self.enter(|| future.poll(context))
    }

    fn swap(&mut self) {
        CURRENT.with_borrow_mut(|current| mem::swap(current, self));
    }
}

/// Leaves the scope, also on a panic.
struct Entered<'a>(&'a mut Scope);

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        self.0.swap();
    }
}
