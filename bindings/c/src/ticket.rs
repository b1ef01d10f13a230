//! Picks as numbers, for bindings in which a handle per pick would cost more than the pick.

use quorate::{Error, ErrorCode, ServiceHandle};
use quorate_bridge::{Choices, Tickets};

use crate::arguments::{invalid, write_optional};
use crate::call::{quorate_call_t, with_call};
use crate::discovery::quorate_service_t;
use crate::error::{entry, output_entry, plain, quorate_code_t, quorate_error_t};
use crate::handle::{borrow, give};
use crate::pick::{self, Pick, quorate_pick_options_t, quorate_pick_t, with_options};

/// The unreported picks of one service handle.
#[derive(Default)]
pub(crate) struct Picks {
    pub(crate) tickets: Tickets<quorate::Pick>,
    choices: Choices,
}

impl Picks {
    /// Keeps a pick, and returns its ticket and its choice.
    #[inline]
    pub(crate) fn insert(&mut self, pick: quorate::Pick) -> (u64, u64) {
        let choice = self.choices.number(&pick);
        (self.tickets.insert(pick), choice)
    }
}

/// Picks an instance like quorate_service_pick_call(), but the result is two numbers, and nothing has to be freed. Both
/// are above 0 and belong to this service handle.
///
/// `ticket` is for quorate_ticket_report(). With more than 65536 unreported tickets the oldest counts
/// as cancelled, as all do when the handle is freed. `choice` may be NULL. Picks with the same choice
/// have the same description, so a program can cache quorate_ticket_describe() by it. Choices are never
/// reused and change with the instances, so bound that cache; the library remembers 16384.
///
/// Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_ticket_pick(
    service: *const quorate_service_t,
    options: *const quorate_pick_options_t,
    call: *const quorate_call_t,
    ticket: *mut u64,
    choice: *mut u64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        ticket_entry(service, [ticket, choice], error, |service| {
            let picked = with_call(call, |call| {
                with_options(options, |options| service.pick_call(options, call))
            });
            picked.map(Some)
        })
    }
}

/// Writes the ticket and the choice of what `next` picks, or zeros.
///
/// # Safety
/// The crate's contract for callers.
#[inline]
pub(crate) unsafe fn ticket_entry(
    service: *const quorate_service_t,
    [ticket, choice]: [*mut u64; 2],
    error: *mut *mut quorate_error_t,
    next: impl FnOnce(&ServiceHandle) -> Result<Option<quorate::Pick>, Error>,
) -> quorate_code_t {
    // SAFETY: as the caller promises.
    unsafe {
        entry(error, || {
            write_optional(ticket, 0);
            write_optional(choice, 0);
            if ticket.is_null() {
                return Err(invalid("the output pointer for the ticket is NULL"));
            }
            let service = borrow(service)?.get()?;
            let picked = next(&service.handle)?;
            if let Some(picked) = picked {
                let numbers = service.picks.lock().insert(picked);
                ticket.write(numbers.0);
                write_optional(choice, numbers.1);
            }
            Ok(())
        })
    }
}

/// Describes a ticket before its report, as a pick for the `quorate_pick_` functions to read. The
/// description outlives the ticket, and reporting it does nothing. Free it with quorate_pick_free().
///
/// Errors: QUORATE_NOT_FOUND if the ticket is not open; QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_ticket_describe(
    service: *const quorate_service_t,
    ticket: u64,
    description: *mut *mut quorate_pick_t,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        output_entry(description, "description", error, || {
            let picks = borrow(service)?.get()?.picks.lock();
            let picked = picks.tickets.get(ticket).ok_or_else(|| {
                let message = format!("ticket {ticket} is not an unreported pick of this handle");
                Error::new(ErrorCode::NotFound, message)
            })?;
            Ok(give(Pick::describing(picked)))
        })
    }
}

/// Reports a ticket's outcome like quorate_pick_report(). Does nothing if the ticket is not open.
///
/// Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_ticket_report(
    service: *const quorate_service_t,
    ticket: u64,
    outcome: i32,
    latency_us: i64,
    retry_after_ms: i64,
    error: *mut *mut quorate_error_t,
) -> quorate_code_t {
    // SAFETY: the crate's contract for callers.
    unsafe {
        entry(error, || {
            let service = borrow(service)?.get()?;
            let (outcome, latency) = pick::report(outcome, latency_us, retry_after_ms)?;
            let picked = service.picks.lock().tickets.remove(ticket);
            if let Some(picked) = picked {
                picked.report(outcome, latency);
            }
            Ok(())
        })
    }
}

/// quorate_pick_may_retry() for a ticket. False if the ticket is not open.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_ticket_may_retry(
    service: *const quorate_service_t,
    ticket: u64,
) -> bool {
    plain(false, || {
        // SAFETY: the crate's contract for callers.
        let service = unsafe { borrow(service) }.and_then(|service| service.get());
        service.is_ok_and(|service| {
            let tickets = &service.picks.lock().tickets;
            tickets.get(ticket).is_some_and(quorate::Pick::may_retry)
        })
    })
}
