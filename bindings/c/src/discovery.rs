//! Finding instances: asking once, and from memory; following is in [`crate::watch`].

use std::ffi::c_char;

use antidote::Mutex;
use quorate::{Error, ServiceHandle, ServiceSummary};
use quorate_bridge::Inherited;

use crate::arguments::{optional_text, place, text, timeout};
use crate::call::{self, quorate_text_t, text_entry};
use crate::cancel::quorate_cancel_t;
use crate::client::{client, quorate_client_t};
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give, opaque, take};
use crate::memory::{self, structs};
use crate::operation::complete;
use crate::runtime;
use crate::ticket::Picks;
use crate::view::{self, quorate_view_t};

/// A followed service, for those who pick often: without the look-up by name.
pub struct quorate_service_t {
    _opaque: [u8; 0],
}
opaque!(
    quorate_service_t,
    Inherited<Service>,
    "service",
    b"QUservic"
);

pub(crate) struct Service {
    pub(crate) handle: ServiceHandle,
    pub(crate) picks: Mutex<Picks>,
}

/// The service behind a handle, in the process that made it.
///
/// # Safety
/// As [`borrow`].
pub(crate) unsafe fn service<'a>(
    service: *const quorate_service_t,
) -> Result<&'a ServiceHandle, Error> {
    // SAFETY: as the caller promises.
    Ok(&unsafe { borrow(service) }?.get()?.handle)
}

/// The instances of a service, from memory if it is followed already. The first call waits for a
/// server, at most `timeout_ms` and the request timeout; while none can be reached it answers from
/// disk or with the static instances: see the view's state. A service nobody registered is an
/// empty view. Free the view with quorate_view_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED,
/// QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_discover(
    client: *const quorate_client_t,
    service: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    view: *mut *mut quorate_view_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let place = place(view, "view")?;
            let client = self::client(client)?.clone();
            let service = text(service, "service")?.to_owned();
            let discovery = async move {
                match timeout(timeout_ms) {
                    Some(timeout) => client.discover_within(&service, timeout).await,
                    None => client.discover(&service).await,
                }
            };
            complete(discovery, -1, cancel, place.reading(view::view))
        })
    }
}

/// Frees a view and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_view_free(view: *mut *mut quorate_view_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || unsafe { memory::free(view) });
}

/// Follows a service from now on. Does not wait. Free the handle with quorate_service_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_service_open(
    client: *const quorate_client_t,
    name: *const c_char,
    service: *mut *mut quorate_service_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        output_entry(service, "service", error, || {
            let client = self::client(client)?;
            let name = text(name, "service")?;
            let runtime = runtime::handle()?;
            let _inside = runtime.enter();
            Ok(give(Inherited::new(Service {
                handle: client.service(name)?,
                picks: Mutex::new(Picks::default()),
            })))
        })
    }
}

/// Frees a service and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_service_free(service: *mut *mut quorate_service_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || drop(unsafe { take(service) }));
}

/// The view of this moment, from memory, without waiting; NULL while nothing is known. Free it
/// with quorate_view_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_service_view(
    service: *const quorate_service_t,
    view: *mut *mut quorate_view_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let place = place(view, "view")?;
            if let Some(known) = self::service(service)?.view() {
                place.put(memory::own(|memory| view::view(memory, &known)));
            }
            Ok(())
        })
    }
}

/// The service that this handle's name means as the host of a URL, whose letter case URL parsers do
/// not keep. From memory; NULL if quorate_service_find_host() has to search. Free the name with
/// quorate_text_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, also if several services differ only in case; QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_service_match_host(
    service: *const quorate_service_t,
    name: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe { text_entry(name, error, || self::service(service)?.match_host()) }
}

/// As quorate_service_match_host(), but searches the services that the servers know.
///
/// Errors: those of quorate_service_match_host() and quorate_discover().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_service_find_host(
    service: *const quorate_service_t,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    name: *mut *mut quorate_text_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let place = place(name, "text")?;
            let service = self::service(service)?.clone();
            let work = async move { service.find_host(timeout(timeout_ms)).await };
            complete(work, -1, cancel, |found| place.put(call::own_text(&found)))
        })
    }
}

/// A service, in short. More fields may follow in a newer library.
#[repr(C)]
pub struct quorate_summary_t {
    /// Its namespace.
    pub service_namespace: *const c_char,
    /// Its name.
    pub service: *const c_char,
    /// How many instances it has.
    pub instances: u32,
    /// How many of these are up.
    pub up: u32,
    /// How many clients follow it.
    pub subscribers: u32,
    /// The slot it belongs to.
    pub slot: u32,
    /// How many of its instances an operator's override hides from consumers.
    pub out_of_service: u32,
}

/// Services, by name.
#[repr(C)]
pub struct quorate_summary_list_t {
    /// The services. NULL follows.
    pub services: *const *const quorate_summary_t,
    /// How many there are.
    pub service_count: usize,
}

/// Asks a server for the services of a namespace: NULL is the client's own, `*` is all. Free the
/// list with quorate_summary_list_free().
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED,
/// QUORATE_RESOURCE_EXHAUSTED with more than 100,000 services, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_list_services(
    client: *const quorate_client_t,
    of_namespace: *const c_char,
    timeout_ms: i64,
    cancel: *mut quorate_cancel_t,
    services: *mut *mut quorate_summary_list_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: as the crate's page asks of every caller.
    unsafe {
        entry(error, || {
            let place = place(services, "services")?;
            let client = self::client(client)?.clone();
            let namespace = optional_text(of_namespace, "namespace")?.map(str::to_owned);
            let work = async move { client.list_services(namespace.as_deref()).await };
            complete(work, timeout_ms, cancel, |all| {
                place.put(memory::own(|memory| quorate_summary_list_t {
                    services: structs(memory, &all, summary),
                    service_count: all.len(),
                }));
            })
        })
    }
}

fn summary(memory: &bumpalo::Bump, summary: &ServiceSummary) -> quorate_summary_t {
    quorate_summary_t {
        service_namespace: memory::text(memory, summary.service.namespace()),
        service: memory::text(memory, summary.service.name()),
        instances: summary.instances,
        up: summary.up,
        subscribers: summary.subscribers,
        slot: summary.slot,
        out_of_service: summary.out_of_service,
    }
}

/// Frees a list of services and sets the program's pointer to NULL. Does nothing with NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_summary_list_free(services: *mut *mut quorate_summary_list_t) {
    // SAFETY: as the crate's page asks of every caller.
    plain((), || unsafe { memory::free(services) });
}
