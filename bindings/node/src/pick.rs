//! Choosing an instance for one call: the hot path, so no promise and no object of the engine.
//!
//! A pick crosses the border as one number. JavaScript keeps the instances it has seen in an array,
//! and asks for one only at its first pick; so a pick makes neither a string nor a wrapped object,
//! and the report of it goes back with the ticket that is in the number. What a policy decided is
//! kept in the same way, and costs a second call, which a pick without a policy does not make.
//!
//! The calls that every pick makes are closures, not methods: for each call of a method, napi-rs unwraps
//! `this`, checks its type and records the borrow, which costs several times as much as the pick.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use napi::Env;
use napi::bindgen_prelude::{Function, FunctionCallContext, PromiseRaw, ToNapiValue};
use napi_derive::napi;
use quorate::exchange::{self, OwnedCall};
use quorate::{CacheState, Error, Outcome, Pick, PickOptions, RouteFacts, ServiceHandle, Why};
use quorate_bridge::Tickets;
use rustc_hash::FxHashMap;

use crate::arguments::{Hash, Text, milliseconds};
use crate::attempts::Attempts;
use crate::client::exchange::described;
use crate::delivery::{Cancel, Deliveries, Pending};
use crate::errors::{Result, invalid, of_node, raise};
use crate::policy::{CallDescription, Routing};
use crate::values::{self, Instance, ServiceView};

/// Instances remembered at most; then all are forgotten, and asked for again.
const MOST_INSTANCES: usize = 1 << 14;
/// Routing decisions remembered at most; then all are forgotten.
const MAX_ROUTINGS: usize = 1 << 12;
/// Tickets count up to this and start again.
const TICKETS: u64 = 1 << 32;

/// What JavaScript needs to read a pick's number: `ticket · 2^21 + instance · 2^7 + routed · 2^6 +
/// fresh · 2^5 + why · 2^2 + state`. `fresh` is 1 if the instances before this one are forgotten, and
/// `routed` if the service has a policy.
#[napi(object, object_from_js = false)]
pub struct PickNames {
    /// By number.
    #[napi(ts_type = "CacheState[]")]
    pub states: Vec<&'static str>,
    /// By number.
    #[napi(ts_type = "Why[]")]
    pub whys: Vec<&'static str>,
    /// By number.
    #[napi(ts_type = "Outcome[]")]
    pub outcomes: Vec<&'static str>,
}

const STATES: [CacheState; 4] = [
    CacheState::Live,
    CacheState::Stale,
    CacheState::Snapshot,
    CacheState::Static,
];
const WHYS: [Why; 5] = [
    Why::Normal,
    Why::SlowStart,
    Why::ExcludedFallback,
    Why::Panic,
    Why::Probe,
];

/// The names behind the numbers.
#[napi]
pub fn pick_names() -> PickNames {
    PickNames {
        states: STATES.iter().map(|state| state.name()).collect(),
        whys: WHYS.iter().map(|why| why.name()).collect(),
        outcomes: (0..)
            .map_while(|number| Outcome::from_number(number, None))
            .map(Outcome::name)
            .collect(),
    }
}

/// What an HTTP status says of the instance that gave it.
#[napi(object, object_from_js = false)]
pub struct HttpOutcome {
    /// To be reported.
    #[napi(ts_type = "Outcome")]
    pub outcome: &'static str,
    /// Milliseconds it asks to be left alone.
    pub retry_after_ms: Option<f64>,
}

/// What an HTTP status and `Retry-After` say of an instance: the same for the adapters of all
/// languages.
#[napi]
pub fn http_outcome(status: u32, retry_after: Option<String>) -> HttpOutcome {
    let status = u16::try_from(status).unwrap_or(u16::MAX);
    Outcome::of_http(status, retry_after.as_deref()).into()
}

/// What a gRPC status says of the instance that gave it.
#[napi(object, object_from_js = false)]
pub struct GrpcOutcome {
    /// The outcome, as for HTTP.
    pub report: HttpOutcome,
    /// Whether the server forbids a retry.
    pub forbids_retry: bool,
}

/// Judges a gRPC status and its trailer `grpc-retry-pushback-ms`.
#[napi]
pub fn grpc_outcome(code: i32, message: String, pushback: Option<String>) -> GrpcOutcome {
    let status = quorate::exchange::GrpcStatus {
        code,
        message: &message,
        pushback: pushback.as_deref(),
    };
    GrpcOutcome {
        report: status.outcome().into(),
        forbids_retry: status.forbids_retry(),
    }
}

impl From<Outcome> for HttpOutcome {
    fn from(outcome: Outcome) -> Self {
        Self {
            outcome: outcome.name(),
            retry_after_ms: outcome.retry_after().map(values::milliseconds),
        }
    }
}

/// The picks under way of one client, and the instances JavaScript knows.
#[derive(Default)]
pub(crate) struct Picks {
    /// The first pick of an adapter's request comes with the state for later ones.
    tickets: Tickets<(Pick, Option<Box<exchange::Attempts>>)>,
    instances: Vec<Arc<quorate::Instance>>,
    /// Where in `instances` each is, by its address in memory, which it keeps while it is there.
    places: FxHashMap<*const quorate::Instance, usize>,
    /// The routing decisions that JavaScript knows, by the address of their facts and their fallback:
    /// the place in its array, and the facts, so that their address is not reused.
    routings: FxHashMap<(*const RouteFacts, u8), (i32, Arc<RouteFacts>)>,
}

impl Picks {
    /// The number of a pick.
    fn note(&mut self, pick: Pick, attempts: Option<Box<exchange::Attempts>>) -> f64 {
        let state = STATES.iter().position(|state| *state == pick.state());
        let why = WHYS.iter().position(|why| *why == pick.why());
        let routed = usize::from(pick.facts().is_some());
        let (place, fresh) = self.place(pick.instance());
        let ticket = self.tickets.insert((pick, attempts)) % TICKETS;
        let flags = routed << 6 | usize::from(fresh) << 5;
        let bits = flags | why.unwrap_or(0) << 2 | state.unwrap_or(0);
        // Exact: 32 bits, 14 and 7 are 53.
        (ticket << 21 | (place << 7 | bits) as u64) as f64
    }

    /// Where JavaScript finds the instance, and whether it has to forget all others.
    fn place(&mut self, instance: &Arc<quorate::Instance>) -> (usize, bool) {
        if let Some(place) = self.places.get(&Arc::as_ptr(instance)) {
            return (*place, false);
        }
        let full = self.instances.len() == MOST_INSTANCES;
        if full {
            self.instances.clear();
            self.places.clear();
        }
        let place = self.instances.len();
        self.instances.push(Arc::clone(instance));
        self.places.insert(Arc::as_ptr(instance), place);
        (place, full)
    }

    /// The newest ticket that JavaScript knows by this number. A number that is none finds nothing.
    fn widened(&self, ticket: f64) -> u64 {
        let latest = self.tickets.latest();
        latest.wrapping_sub(latest.wrapping_sub(ticket as u64) % TICKETS)
    }

    /// The pick with this ticket, if it was not reported yet.
    fn take(&mut self, ticket: f64) -> Option<Pick> {
        Some(self.tickets.remove(self.widened(ticket))?.0)
    }

    fn take_attempts(&mut self, ticket: f64) -> Option<Box<exchange::Attempts>> {
        self.tickets.get_mut(self.widened(ticket))?.1.take()
    }

    /// See [`Picker::routing_place_function`].
    fn routing_place(&mut self) -> Option<i32> {
        let (pick, _) = self.tickets.get(self.tickets.latest())?;
        let facts = pick.facts()?;
        let fallback = pick.fallback().map_or(0, |fallback| fallback.number());
        let key = (Arc::as_ptr(facts), fallback);
        if let Some((place, _)) = self.routings.get(&key) {
            return Some(*place);
        }
        if self.routings.len() == MAX_ROUTINGS {
            self.routings.clear();
        }
        let place = self.routings.len() as i32;
        self.routings.insert(key, (place, Arc::clone(facts)));
        Some(!place)
    }

    fn report(
        &mut self,
        ticket: f64,
        outcome: u8,
        latency_ms: Option<f64>,
        retry_after_ms: Option<f64>,
    ) -> Result<()> {
        let latency = latency_ms.map(milliseconds).transpose()?;
        let outcome = outcome_of(outcome, retry_after_ms)?;
        if let Some(pick) = self.take(ticket) {
            pick.report(outcome, latency);
        }
        Ok(())
    }
}

fn outcome_of(number: u8, retry_after_ms: Option<f64>) -> Result<Outcome> {
    Outcome::from_number(number, retry_after_ms.map(milliseconds).transpose()?)
        .ok_or_else(|| invalid(format!("unknown outcome {number}")))
}

/// A JavaScript function that owns its state. The outer error of `call` is an argument's conversion.
pub(crate) fn closure<'env, R: ToNapiValue>(
    env: &'env Env,
    name: &str,
    call: impl Fn(&FunctionCallContext<'_>) -> napi::Result<Result<R>> + 'static,
) -> Result<Function<'env, (), Option<R>>> {
    let function = env.create_function_from_closure(name, move |context| match call(&context)? {
        Ok(value) => Ok(Some(value)),
        Err(error) => {
            context
                .env
                .throw_error(&error.reason, Some(error.status.as_ref()))?;
            Ok(None)
        }
    });
    function.map_err(of_node)
}

/// The picks of one client: they are reported, and their instances read, here.
#[napi]
#[derive(Clone, Default)]
pub struct Picker {
    picks: Rc<RefCell<Picks>>,
}

impl Picker {
    /// Picks with these wishes, and notes it.
    pub(crate) fn pick(
        &self,
        hash: Option<Hash>,
        exclude: Option<Vec<Text>>,
        pick: impl FnOnce(&PickOptions<'_>) -> std::result::Result<Pick, Error>,
    ) -> Result<f64> {
        let ids: Vec<&str> = exclude.iter().flatten().map(|id| id.0.as_str()).collect();
        let options = PickOptions {
            hash: hash.map(|hash| hash.0),
            exclude_ids: &ids,
        };
        Ok(self.note(pick(&options).map_err(raise)?))
    }

    /// The number of a pick.
    pub(crate) fn note(&self, pick: Pick) -> f64 {
        self.picks.borrow_mut().note(pick, None)
    }

    /// The number of a request's first pick.
    pub(crate) fn note_first(&self, pick: Pick, attempts: Box<exchange::Attempts>) -> f64 {
        self.picks.borrow_mut().note(pick, Some(attempts))
    }
}

#[napi]
impl Picker {
    /// The instance at this place.
    #[napi]
    pub fn instance(&self, place: u32) -> Option<Instance> {
        let picks = self.picks.borrow();
        let instance = picks.instances.get(place as usize)?;
        Some(Instance::from(&**instance))
    }

    /// A function that says where JavaScript keeps the routing of the latest pick. A negative result is
    /// the complement of a place that it has to fill from `routing` first.
    #[napi(ts_return_type = "() => number")]
    pub fn routing_place_function<'env>(
        &self,
        env: &'env Env,
    ) -> Result<Function<'env, (), Option<i32>>> {
        let picks = Rc::clone(&self.picks);
        closure(env, "routingPlace", move |_| {
            Ok(Ok(picks.borrow_mut().routing_place().unwrap_or(0)))
        })
    }

    /// Whether to make a retry with this pick; takes it out of the service's budget if so.
    #[napi]
    pub fn may_retry(&self, ticket: f64) -> bool {
        let picks = self.picks.borrow();
        (picks.tickets.get(picks.widened(ticket))).is_some_and(|(pick, _)| pick.may_retry())
    }

    /// The routing of the latest pick.
    #[napi]
    pub fn routing(&self) -> Option<Routing> {
        let picks = self.picks.borrow();
        Some((&picks.tickets.get(picks.tickets.latest())?.0).into())
    }

    /// A function that takes the attempts of a request from its first pick; `null` once that is reported.
    #[napi(ts_return_type = "(ticket: number, ...request: Described) => Attempts | null")]
    pub fn attempts_function<'env>(
        &self,
        env: &'env Env,
    ) -> Result<Function<'env, (), Option<Option<Attempts>>>> {
        let picker = self.clone();
        closure(env, "attempts", move |call| {
            let Some(mut attempts) = picker.picks.borrow_mut().take_attempts(call.get(0)?) else {
                return Ok(Ok(None));
            };
            attempts.describe(described(call, 1, &attempts.service().routing_headers())?);
            let picker = picker.clone();
            Ok(Ok(Some(Attempts { attempts, picker })))
        })
    }

    /// A function that reports an adapter's attempt or a refusal, and does nothing the second time.
    #[napi(
        ts_return_type = "(ticket: number, outcome: number, status?: number, latencyMs?: number, retryAfterMs?: number, isMarked?: boolean, traceparent?: string) => void"
    )]
    pub fn finish_function<'env>(&self, env: &'env Env) -> Result<Function<'env, (), Option<()>>> {
        let picks = Rc::clone(&self.picks);
        closure(env, "finish", move |call| {
            let (ticket, outcome) = (call.get(0)?, call.get(1)?);
            let (status, latency_ms): (Option<u32>, Option<f64>) = (call.get(2)?, call.get(3)?);
            let (retry_after_ms, is_marked, traceparent): (_, Option<bool>, Option<String>) =
                match call.length() {
                    4 => (None, None, None),
                    _ => (call.get(4)?, call.get(5)?, call.get(6)?),
                };
            Ok(outcome_of(outcome, retry_after_ms).and_then(|outcome| {
                let verdict = exchange::Verdict {
                    outcome,
                    status: status.map(|status| status.try_into().unwrap_or(u16::MAX)),
                    is_marked: is_marked == Some(true),
                };
                let latency = latency_ms.map(milliseconds).transpose()?;
                if let Some(pick) = picks.borrow_mut().take(ticket) {
                    pick.finish(verdict, latency, traceparent.as_deref().unwrap_or_default());
                }
                Ok(())
            }))
        })
    }

    /// A function that says how a call went, and does nothing the second time. Without `latencyMs`, the
    /// time since the pick counts.
    #[napi(
        ts_return_type = "(ticket: number, outcome: number, latencyMs?: number, retryAfterMs?: number) => void"
    )]
    pub fn report_function<'env>(&self, env: &'env Env) -> Result<Function<'env, (), Option<()>>> {
        let picks = Rc::clone(&self.picks);
        closure(env, "report", move |call| {
            let (ticket, outcome) = (call.get(0)?, call.get(1)?);
            // Reading an argument calls into the engine, even if it is undefined.
            let (latency_ms, retry_after_ms) = match call.length() {
                2 => (None, None),
                _ => (call.get(2)?, call.get(3)?),
            };
            Ok(picks
                .borrow_mut()
                .report(ticket, outcome, latency_ms, retry_after_ms))
        })
    }
}

/// A followed service: picks without looking it up by name.
#[napi]
pub struct Service {
    pub(crate) handle: ServiceHandle,
    pub(crate) picker: Picker,
}

#[napi]
impl Service {
    /// The view of this moment, from memory; `null` while nothing is known.
    #[napi]
    pub fn view<'env>(&self, env: &'env Env) -> Result<Option<ServiceView<'env>>> {
        let view = self.handle.view();
        view.map(|view| ServiceView::new(env, &view.into(), values::Access::Own))
            .transpose()
    }

    /// Chooses an instance for one call, from memory.
    #[napi]
    pub fn pick(
        &self,
        #[napi(ts_arg_type = "string | Uint8Array | bigint | undefined")] hash: Option<Hash>,
        #[napi(ts_arg_type = "string[] | undefined")] exclude: Option<Vec<Text>>,
    ) -> Result<f64> {
        self.picker
            .pick(hash, exclude, |options| self.handle.pick(options))
    }

    /// A function that is `pick` without options.
    #[napi(ts_return_type = "() => number")]
    pub fn pick_function<'env>(&self, env: &'env Env) -> Result<Function<'env, (), Option<f64>>> {
        let (handle, picker) = (self.handle.clone(), self.picker.clone());
        closure(env, "pick", move |_| {
            Ok(picker.pick(None, None, |options| handle.pick(options)))
        })
    }

    /// Chooses an instance for a call that a policy can match.
    #[napi]
    pub fn pick_call(
        &self,
        call: CallDescription,
        #[napi(ts_arg_type = "string | Uint8Array | bigint | undefined")] hash: Option<Hash>,
        #[napi(ts_arg_type = "string[] | undefined")] exclude: Option<Vec<Text>>,
    ) -> Result<f64> {
        self.picker.pick(hash, exclude, |options| {
            self.handle
                .pick_call(options, &OwnedCall::from(call).call())
        })
    }

    /// Whether the service can afford one more retry; takes it out of the budget if so.
    #[napi]
    pub fn may_retry(&self) -> bool {
        self.handle.may_retry()
    }

    /// Searches for the service that this name means as a URL host.
    #[napi]
    pub fn find_host<'env>(
        &self,
        env: &'env Env,
        cancel: Option<&Cancel>,
    ) -> Result<PromiseRaw<'env, String>> {
        let handle = self.handle.clone();
        let search = async move { handle.find_host(None).await };
        Deliveries::of(env)?.start(env, Pending::KeepsAlive, cancel, search)
    }
}
