//! The durations of client requests, by API, method and status code, and the bytes of gRPC clients.
//!
//! Each thread counts in a table of its own, and a scrape adds them up. So a request takes no lock, shares no cache
//! line with other client threads, and allocates only if it is a stream, or its thread's first with that method and code.

mod grpc;
mod methods;
pub mod slow;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use http::Response;
use hyper::body::Body as _;
use parking_lot::Mutex;
use quorate_histogram::{Distribution, Histogram};
use tonic::Code;
use tonic::body::Body;

pub use self::methods::{Api, Method, Methods, label, rpc_type};

/// nginx's status for a request that its client abandoned.
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// The tables of counters, one for each client thread.
static TABLES: Mutex<Vec<Arc<Table>>> = Mutex::new(Vec::new());

thread_local! {
    static TABLE: Arc<Table> = Table::register();
}

struct Table {
    /// The counters, indexed by API and method.
    rows: [Box<[Row]>; Api::ALL.len()],
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
}

#[derive(Default)]
struct Row {
    is_stream: bool,
    started: AtomicU64,
    /// The times until the response's headers.
    responded: ByCode,
    /// The times until a stream's end.
    ended: ByCode,
}

/// A list with an entry for each code that has occurred.
#[derive(Default)]
struct ByCode(OnceLock<Box<Series>>);

struct Series {
    code: u16,
    durations: Histogram,
    next: ByCode,
}

impl Table {
    fn register() -> Arc<Self> {
        let row = |method: Method| Row {
            is_stream: method.rpc().is_some_and(|rpc| rpc_type(rpc) != grpc::UNARY),
            ..Row::default()
        };
        let table = Arc::new(Self {
            rows: Api::ALL.map(|api| methods_of(api).map(row).collect()),
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
        });
        TABLES.lock().push(Arc::clone(&table));
        table
    }

    fn row(&self, method: Method) -> &Row {
        &self.rows[method.api as usize][usize::from(method.index)]
    }
}

/// The API's methods, and the one that stands for all others.
fn methods_of(api: Api) -> impl Iterator<Item = Method> {
    (0..=api.methods().len() as u16).map(move |index| Method { api, index })
}

/// Adds to a counter that only this thread writes, which needs no atomic read-modify-write.
fn add(counter: &AtomicU64, amount: u64) {
    counter.store(counter.load(Relaxed).wrapping_add(amount), Relaxed);
}

impl ByCode {
    fn observe(&self, code: u16, duration: Duration) {
        let mut list = self;
        loop {
            let series = list.0.get_or_init(|| {
                Box::new(Series {
                    code,
                    durations: Histogram::default(),
                    next: Self::default(),
                })
            });
            if series.code == code {
                return series.durations.observe(duration);
            }
            list = &series.next;
        }
    }

    fn read(&self) -> impl Iterator<Item = (u16, Distribution)> {
        let all = std::iter::successors(self.0.get(), |series| series.next.0.get());
        all.map(|series| (series.code, series.durations.read()))
    }
}

/// Times one request. Dropped unfinished, it counts the request as cancelled by its client.
pub struct Timer {
    method: Method,
    is_stream: bool,
    /// Whether this is a stream whose headers are sent and counted.
    is_open: bool,
    /// `None` once the request is counted.
    started: Option<Instant>,
}

impl Timer {
    pub fn start(method: Method, now: Instant) -> Self {
        // `try_with` fails only while the thread exits.
        let is_stream = TABLE.try_with(|table| {
            let row = table.row(method);
            add(&row.started, 1);
            row.is_stream
        });
        Self {
            method,
            is_stream: is_stream.unwrap_or(false),
            is_open: false,
            started: Some(now),
        }
    }

    /// Ends with a gRPC status code.
    pub fn finish(mut self, code: Code, now: Instant) {
        self.count(code as u16, now);
    }

    /// Counts a response's headers, where a unary RPC that fails has its status. A stream is timed further.
    pub fn responded(mut self, response: Response<Body>) -> Response<Body> {
        let code = match self.method.api {
            Api::Http => response.status().as_u16(),
            Api::Gateway => {
                // An error without a code is a rejected web page.
                let otherwise = if response.status().is_client_error() {
                    Code::PermissionDenied
                } else {
                    Code::Ok
                };
                response.extensions().get().copied().unwrap_or(otherwise) as u16
            }
            Api::Grpc | Api::Calls => grpc::status_in(response.headers()) as u16,
        };
        let now = Instant::now();
        let continues =
            self.is_stream && code == Code::Ok as u16 && !response.body().is_end_stream();
        match self.started {
            Some(started) if continues => {
                let took = now - started;
                let _ =
                    TABLE.try_with(|table| table.row(self.method).responded.observe(code, took));
                self.is_open = true;
                response.map(|body| Body::new(grpc::TimedStream { body, timer: self }))
            }
            _ => {
                self.count(code, now);
                response
            }
        }
    }

    fn count(&mut self, code: u16, now: Instant) {
        let Some(took) = self.started.take().map(|started| now - started) else {
            return;
        };
        let _ = TABLE.try_with(|table| {
            let row = table.row(self.method);
            if !self.is_open {
                row.responded.observe(code, took);
            }
            if self.is_stream {
                row.ended.observe(code, took);
            } else {
                slow::check(self.method, code, took, now);
            }
        });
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

/// Counts bytes that were read from a gRPC client's connection.
pub fn received(bytes: usize) {
    let _ = TABLE.try_with(|table| add(&table.received_bytes, bytes as u64));
}

/// Counts bytes that were written to a gRPC client's connection.
pub fn sent(bytes: usize) {
    let _ = TABLE.try_with(|table| add(&table.sent_bytes, bytes as u64));
}

/// The bytes that all threads have received and sent.
pub fn traffic() -> (u64, u64) {
    let tables = TABLES.lock();
    let received = tables.iter().map(|one| one.received_bytes.load(Relaxed));
    let sent = tables.iter().map(|one| one.sent_bytes.load(Relaxed));
    (received.sum(), sent.sum())
}

/// Visits the rows of all threads.
fn each_row(mut visit: impl FnMut(Method, &Row)) {
    let tables = TABLES.lock().clone();
    for table in tables {
        for method in Api::ALL.into_iter().flat_map(methods_of) {
            visit(method, table.row(method));
        }
    }
}

/// The times until the response's headers, for each method and code that has occurred.
pub fn durations() -> impl Iterator<Item = (Method, Cow<'static, str>, Distribution)> {
    let mut sums = BTreeMap::<(Method, u16), Distribution>::new();
    each_row(|method, row| {
        for (code, durations) in row.responded.read() {
            *sums.entry((method, code)).or_default() += durations;
        }
    });
    sums.into_iter()
        .map(|((method, code), sum)| (method, code_name(method.api, code), sum))
}

/// The calls of one RPC over all APIs. A stream is handled when it ends.
#[derive(Default)]
pub struct RpcCounts {
    pub started: u64,
    /// Finished calls by status code. `OK` is always there, so that queries can subtract from `started`.
    pub handled: BTreeMap<Cow<'static, str>, u64>,
    pub durations: Distribution,
}

/// The counts of every RPC.
pub fn rpcs() -> BTreeMap<&'static str, RpcCounts> {
    let mut rpcs = BTreeMap::<_, RpcCounts>::new();
    each_row(|method, row| {
        let Some(rpc) = method.rpc() else { return };
        let counts = rpcs.entry(rpc).or_default();
        counts.handled.entry("OK".into()).or_default();
        let handled = if row.is_stream {
            &row.ended
        } else {
            &row.responded
        };
        for (code, durations) in handled.read() {
            *counts
                .handled
                .entry(code_name(method.api, code))
                .or_default() += durations.count();
            counts.durations += durations;
        }
        counts.started += row.started.load(Relaxed);
    });
    rpcs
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
