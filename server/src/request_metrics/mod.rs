//! The durations of client requests, by API, method and status code.
//!
//! Each thread counts in histograms of its own, and a scrape adds them up. So a request takes no lock, shares no cache
//! line with other client threads, and allocates only if it is its thread's first with that method and code.

mod methods;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use http::Response;
use parking_lot::Mutex;
use quorate_histogram::{Distribution, Histogram};
use tonic::Code;

pub(crate) use self::methods::{Api, Method};

/// nginx's status for a request that its client abandoned.
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// One for each client thread.
static TABLES: Mutex<Vec<Arc<Table>>> = Mutex::new(Vec::new());

thread_local! {
    static TABLE: Arc<Table> = Table::register();
}

/// By API and method, a list with an entry for each code that has occurred.
struct Table([Box<[Link]>; Api::ALL.len()]);

type Link = OnceLock<Box<Series>>;

struct Series {
    code: u16,
    durations: Histogram,
    next: Link,
}

impl Table {
    fn register() -> Arc<Self> {
        let links = |api: Api| (0..=api.methods().len()).map(|_| Link::new()).collect();
        let table = Arc::new(Self(Api::ALL.map(links)));
        TABLES.lock().push(Arc::clone(&table));
        table
    }

    fn observe(&self, method: Method, code: u16, duration: Duration) {
        let mut link = &self.0[method.api as usize][usize::from(method.index)];
        loop {
            let series = link.get_or_init(|| {
                Box::new(Series {
                    code,
                    durations: Histogram::default(),
                    next: Link::new(),
                })
            });
            if series.code == code {
                return series.durations.observe(duration);
            }
            link = &series.next;
        }
    }
}

/// Times one request. Dropped unfinished, it counts the request as cancelled by its client.
pub(crate) struct Timer {
    method: Method,
    /// `None` once the request is counted.
    started: Option<Instant>,
}

impl Timer {
    pub(crate) fn start(method: Method, now: Instant) -> Self {
        Self {
            method,
            started: Some(now),
        }
    }

    /// Ends with a gRPC status code.
    pub(crate) fn finish(mut self, code: Code, now: Instant) {
        self.count(code as u16, now);
    }

    /// Ends with a response's headers. A unary RPC that fails has its status there; a stream counts as opened.
    pub(crate) fn responded<B>(mut self, response: &Response<B>) {
        let code = if self.method.api == Api::Http {
            response.status().as_u16()
        } else if self.method.api == Api::Gateway {
            // An error without a code is a rejected web page.
            let is_rejected = response.status().is_client_error();
            let otherwise = if is_rejected {
                Code::PermissionDenied
            } else {
                Code::Ok
            };
            response.extensions().get().copied().unwrap_or(otherwise) as u16
        } else {
            // Cheaper than hashing the name: a success has one header.
            let mut headers = response.headers().iter();
            let status = headers.find(|(name, _)| name.as_str() == "grpc-status");
            status.map_or(Code::Ok, |(_, code)| Code::from_bytes(code.as_bytes())) as u16
        };
        self.count(code, Instant::now());
    }

    fn count(&mut self, code: u16, now: Instant) {
        if let Some(started) = self.started.take() {
            // This fails only while the thread exits.
            let _ = TABLE.try_with(|table| table.observe(self.method, code, now - started));
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        if self.started.is_some() {
            let code = match self.method.api {
                Api::Http => CLIENT_CLOSED_REQUEST,
                Api::Grpc | Api::Calls | Api::Gateway => Code::Cancelled as u16,
            };
            self.count(code, Instant::now());
        }
    }
}

/// The durations of all threads, for each method and code that has occurred.
pub(crate) fn durations() -> impl Iterator<Item = (Method, Cow<'static, str>, Distribution)> {
    let mut sums = BTreeMap::<(Method, u16), Distribution>::new();
    let tables = TABLES.lock().clone();
    for (api, links) in tables
        .iter()
        .flat_map(|table| Api::ALL.into_iter().zip(&table.0))
    {
        for (index, link) in (0..).zip(links) {
            for series in std::iter::successors(link.get(), |series| series.next.get()) {
                let key = (Method { api, index }, series.code);
                *sums.entry(key).or_default() += series.durations.read();
            }
        }
    }
    sums.into_iter()
        .map(|((method, code), sum)| (method, code_name(method.api, code), sum))
}

/// gRPC's codes are spelled as in etcd's metrics.
fn code_name(api: Api, code: u16) -> Cow<'static, str> {
    match (api, Code::from_i32(code.into())) {
        (Api::Http, _) => code.to_string().into(),
        (_, Code::Ok) => "OK".into(),
        (_, Code::Cancelled) => "Canceled".into(),
        (_, code) => format!("{code:?}").into(),
    }
}
