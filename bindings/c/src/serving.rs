//! A server's registration and its drain.

use std::ffi::c_char;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::{self, BoxFuture, Shared};
use futures::{FutureExt, TryFutureExt};
use quorate::{Client, Error, ErrorCode, print_notice};
use quorate_bridge::Inherited;
use quorate_bridge::lease::RuntimeLease;
use quorate_bridge::polling::on_capable_thread;
use quorate_bridge::serving::{Listed, Port, Serving, Traffic};
use tokio::sync::Mutex;

use crate::arguments::place;
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give, opaque, take};
use crate::operation::{begin_and_complete, complete};
use crate::options::quorate_instance_options_t;
use crate::registration::{self, quorate_registration_t};
use crate::runtime;

/// A server's life in the registry: it registers through outages, and drains before its port closes.
pub struct quorate_serving_t {
    _opaque: [u8; 0],
}
opaque!(
    quorate_serving_t,
    Inherited<State>,
    "serving handle",
    b"QUservng"
);

pub(crate) struct State {
    drain: Arc<Drain>,
    registered: Shared<BoxFuture<'static, Result<Option<Listed>, Error>>>,
    runtime: RuntimeLease,
}

impl Drop for State {
    fn drop(&mut self) {
        let serving = Arc::clone(&self.drain.serving);
        self.runtime
            .spawn(async move { serving.leave(Port::Closes).await });
    }
}

struct Drain {
    serving: Arc<Serving>,
    opened: Instant,
    /// Milliseconds from `opened` to the last call, plus one. Zero before the first call.
    last_call: AtomicU64,
    has_begun: AtomicBool,
    /// The latest step, whose result is whether the port may close. It is a task, so it outlasts a wait that times out.
    step: Mutex<Shared<BoxFuture<'static, bool>>>,
}

impl Drain {
    fn now(&self) -> u64 {
        self.opened.elapsed().as_millis() as u64 + 1
    }

    fn traffic(&self) -> Traffic {
        let idle = match self.last_call.load(Ordering::Relaxed) {
            0 => Duration::MAX,
            last_call => Duration::from_millis(self.now().saturating_sub(last_call)),
        };
        Traffic {
            idle,
            // The server's own shutdown waits for the requests in flight.
            is_busy: false,
        }
    }

    /// Begins steps only while the program waits, so a polling loop that stalls cannot be taken for a quiet one.
    fn run(self: Arc<Self>) -> impl Future<Output = Result<(), Error>> {
        self.has_begun.store(true, Ordering::Relaxed);
        async move {
            let mut step = self.step.lock().await;
            while !step.clone().await {
                let (serving, traffic) = (Arc::clone(&self.serving), self.traffic());
                let next = tokio::spawn(async move { serving.drain(Port::Closes, traffic).await });
                // The task fails only when the runtime has ended.
                *step = next.unwrap_or_else(|_| true).boxed().shared();
            }
            Ok(())
        }
    }
}

/// Registers a server that listens, in the background and however long an outage lasts. Never waits.
/// The arguments are those of quorate_register(). A later refusal is logged as a warning, and returned by
/// quorate_serving_registered(). Call quorate_serving_note_call() for each request, and
/// quorate_serving_drain() before the port closes. Free the handle with quorate_serving_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_serving_open(
    client: *const quorate_client_t,
    service: *const c_char,
    address: *const c_char,
    options: *const quorate_instance_options_t,
    serving: *mut *mut quorate_serving_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(serving, "serving handle", error, || {
            let client = Client::clone(self::client(client)?);
            let wanted = registration::wanted(service, address, options)?;
            let (runtime, serving) = (runtime::handle()?, Arc::<Serving>::default());
            let registering = Arc::clone(&serving);
            let registered = async move { registering.register(client, wanted).await };
            let registered = registered.boxed().shared();
            // The first poll checks the arguments.
            let first_poll = || {
                let _inside = runtime.enter();
                registered.clone().now_or_never()
            };
            on_capable_thread(first_poll).transpose()?;
            runtime.spawn(registered.clone().inspect_err(|error| {
                if error.code() != ErrorCode::Closed {
                    print_notice(&format!("the server is not registered: {error}"));
                }
            }));
            Ok(give(Inherited::new(State {
                drain: Arc::new(Drain {
                    serving,
                    opened: Instant::now(),
                    last_call: AtomicU64::new(0),
                    has_begun: AtomicBool::new(false),
                    step: Mutex::new(future::ready(false).boxed().shared()),
                }),
                registered,
                runtime,
            })))
        })
    }
}

/// Waits until the server is registered, at most `timeout_ms`; the attempts continue after a timeout. The
/// registration serves for updates and health checks, and is NULL once the server has begun to leave. Free it
/// with quorate_registration_free(), which does not deregister this one.
///
/// Errors: the registry's refusal, such as QUORATE_PERMISSION_DENIED; QUORATE_TIMEOUT, QUORATE_CANCELLED,
/// QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_serving_registered(
    serving: *const quorate_serving_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    registration: *mut *mut quorate_registration_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(registration, "registration")?;
            let registered = borrow(serving)?.get()?.registered.clone();
            complete(registered, timeout_ms, cancel, |listed| {
                if let Some(listed) = listed {
                    place.put(registration::shared_handle(&listed));
                }
            })
        })
    }
}

/// Notes that a request or a connection has arrived. It takes no lock, and any thread may call it. Returns
/// whether the drain has begun: an HTTP/1 server then responds with `Connection: close`, because closing an
/// idle connection later would race with the caller's next request. Returns false for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_serving_note_call(serving: *const quorate_serving_t) -> bool {
    plain(false, || {
        // SAFETY: the crate's contract for callers.
        let state = unsafe { borrow(serving) }.and_then(Inherited::get);
        state.is_ok_and(|State { drain, .. }| {
            drain.last_call.fetch_max(drain.now(), Ordering::Relaxed);
            drain.has_begun.load(Ordering::Relaxed)
        })
    })
}

/// Deregisters the server, and waits until no call has arrived for 1 s: at least 250 ms and at most 3 s,
/// after up to 2 s for the deregistration. Keep serving meanwhile. After QUORATE_OK, close the port and finish
/// the requests in flight. An outage is no error.
///
/// After QUORATE_TIMEOUT or QUORATE_CANCELLED, the next call continues the drain. So an event loop calls it
/// with a `timeout_ms` of 0 about every 50 ms, after it has read its sockets, until it returns QUORATE_OK.
///
/// Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_serving_drain(
    serving: *mut quorate_serving_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let drain = Arc::clone(&borrow(serving)?.get()?.drain);
            begin_and_complete(|| Ok(drain.run()), timeout_ms, cancel)
        })
    }
}

/// Frees a serving handle and sets the program's pointer to NULL. A server that has not drained is
/// deregistered in the background. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_serving_free(serving: *mut *mut quorate_serving_t) {
    // SAFETY: the crate's contract for callers.
    plain((), || drop(unsafe { take(serving) }));
}
