//! The calls that the adapters and the middleware make for every request.
//!
//! They are closures for the reason in `pick.rs`, and take no options object, whose every field costs a call into the
//! engine. They find a service by its name, because a handle would keep the client from unsubscribing.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use napi::bindgen_prelude::{Function, FunctionCallContext, Uint8Array};
use napi::{Either, Env};
use napi_derive::napi;
use quorate::Call;
use quorate::exchange::{self, Attempts, HedgeOffer, Incoming, OwnedCall, Served};

use super::Core;
use crate::errors::{Result, raise};
use crate::pick::closure;
use crate::policy::Begun;

// The bits of the argument `traits`. `attempts.ts` has the same.
const IS_HOST: u32 = 1;
const HAS_LABELS: u32 = 2;
const IS_IDEMPOTENT: u32 = 4;
const CAN_HEDGE: u32 = 8;
const HEDGES: u32 = 16;

// The bits of the argument `ending`. `served.ts` has the same.
const HAS_RETRY_AFTER: u32 = 1;
const IS_MARKED: u32 = 2;
const HAS_FAILED: u32 = 4;

/// Converts the arguments from `first` on, which are of the TypeScript type `Described`. Passing an argument is free, and
/// converting it is not. Node decodes a header's value as Latin-1.
pub(crate) fn described(
    call: &FunctionCallContext<'_>,
    first: usize,
    names: &[String],
) -> napi::Result<OwnedCall> {
    let text =
        |at| Ok::<_, napi::Error>(call.get::<Option<String>>(first + at)?.unwrap_or_default());
    let labels: Option<HashMap<String, String>> = call.get(first + 3)?;
    let read = |name: &String| {
        let header: Function<'_, &str, Option<String>> = call.get(first + 4)?;
        let value = header.call(name)?.unwrap_or_default();
        Ok((name.clone(), exchange::latin1_header_text(&value)))
    };
    Ok(OwnedCall {
        method: text(0)?,
        path: text(1)?,
        baggage: text(2)?,
        labels: labels.into_iter().flatten().collect(),
        headers: names.iter().map(read).collect::<napi::Result<_>>()?,
        ..OwnedCall::default()
    })
}

#[napi]
impl Core {
    /// A function that begins a request, and gives its first pick; `null` if `name` is a URL's host whose service must
    /// be searched. `retries` applies if the policy sets no limit.
    #[napi(
        ts_return_type = "(name: string, traits: number, retries: number | undefined, ...request: Described) => number | null"
    )]
    pub fn begin_function<'env>(
        &self,
        env: &'env Env,
    ) -> Result<Function<'env, (), Option<Option<f64>>>> {
        let (client, picker) = (self.client.clone(), self.picker.clone());
        closure(env, "begin", move |call| {
            let traits: u32 = call.get(1)?;
            let has = |bit| traits & bit != 0;
            let service = client.service(&call.get::<String>(0)?).and_then(|named| {
                if has(IS_HOST) {
                    named.into_matched()
                } else {
                    Ok(Some(named))
                }
            });
            let service = match service {
                Ok(Some(service)) => service,
                Ok(None) => return Ok(Ok(None)),
                Err(error) => return Ok(Err(raise(error))),
            };
            let mut attempts = Box::new(Attempts::new(service, OwnedCall::default(), call.get(2)?));
            if has(CAN_HEDGE) {
                attempts.offer_hedge(HedgeOffer {
                    is_idempotent: has(IS_IDEMPOTENT),
                    by_default: has(HEDGES),
                });
            }
            let pick = attempts.begin(has(HAS_LABELS), |names| described(call, 3, names))?;
            let number = pick.map(|pick| Some(picker.note_first(pick, attempts)));
            Ok(number.map_err(raise))
        })
    }

    /// A function that reads an incoming request and, if it `admits`, applies the policy. It gives only the ticket of
    /// a slot, or 0, if the request goes on with its claimed caller and has no header to propagate.
    #[napi(
        ts_return_type = "(claimed: string, certificate: Uint8Array | undefined, admits: boolean, ...request: Described) => number | Begun"
    )]
    pub fn begin_serving_function<'env>(
        &self,
        env: &'env Env,
        service: String,
        trusts_header: bool,
    ) -> Result<Function<'env, (), Option<Either<f64, Begun>>>> {
        let (client, slots) = (self.client.clone(), Rc::clone(&self.slots));
        closure(env, "beginServing", move |call| {
            let (claimed, certificate): (String, Option<Uint8Array>) = (call.get(0)?, call.get(1)?);
            let incoming = Incoming {
                call: Call::new().caller(&claimed),
                certificate: certificate.as_deref(),
                trusts_header,
            };
            let describe = |names: &[String]| described(call, 3, names);
            let begun = client.begin_serving(&service, incoming, call.get(2)?, describe)?;
            Ok(Ok(Begun::of(begun, &claimed, &mut slots.borrow_mut())))
        })
    }

    /// A function that releases a slot, and does nothing the second time.
    #[napi(ts_return_type = "(slot: number) => void")]
    pub fn release_function<'env>(&self, env: &'env Env) -> Result<Function<'env, (), Option<()>>> {
        let slots = Rc::clone(&self.slots);
        closure(env, "release", move |call| {
            slots.borrow_mut().remove(call.get::<f64>(0)? as u64);
            Ok(Ok(()))
        })
    }

    /// A function that counts a request which the middleware has admitted or rejected. Without a response, `status` is -1.
    #[napi(ts_return_type = "(status: number, ending: number, latencyMs: number) => void")]
    pub fn served_function<'env>(
        &self,
        env: &'env Env,
        service: String,
    ) -> Result<Function<'env, (), Option<()>>> {
        let client = self.client.clone();
        closure(env, "served", move |call| {
            let ending: u32 = call.get(1)?;
            let served = Served {
                status: call.get::<i32>(0)?.try_into().ok(),
                has_retry_after: ending & HAS_RETRY_AFTER != 0,
                is_marked: ending & IS_MARKED != 0,
                has_failed: ending & HAS_FAILED != 0,
                latency: Duration::try_from_secs_f64(call.get::<f64>(2)? / 1000.0)
                    .unwrap_or_default(),
            };
            client.report_served(&service, &served);
            Ok(Ok(()))
        })
    }
}
