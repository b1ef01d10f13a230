//! The native methods of `Jni.java`: the calls that a program makes for each request, for which JNA is too slow.
//!
//! They take numbers and byte arrays of UTF-8. A method that can fail returns -1, and the same thread then fetches
//! the failure. Only the JVM calls these functions, with the types that `Jni.java` declares.

#![allow(unsafe_code)]

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::null_mut;

use jni_sys::{JNIEnv, jboolean, jbyteArray, jclass, jint, jlong, jsize};
use quorate::exchange::{self, GrpcStatus, Served};
use quorate::{Error, Outcome, baggage};
use quorate_bridge::defect;

use crate::arguments::nanos;
use crate::error::RawFailure;
use crate::{attempts, pick, provider, target};

thread_local! {
    static FAILURE: Cell<Option<RawFailure>> = const { Cell::new(None) };
}

/// The environment that the JVM passed to the running native method.
#[derive(Clone, Copy)]
#[repr(transparent)]
struct Env(*mut JNIEnv);

/// A `byte[]` or `null` that is valid during the running native method.
#[derive(Clone, Copy)]
#[repr(transparent)]
struct Array(jbyteArray);

const NULL: Array = Array(null_mut());

impl Env {
    /// The bytes of an array; none for `null`.
    fn bytes(self, Array(array): Array) -> Vec<u8> {
        if array.is_null() {
            return Vec::new();
        }
        // SAFETY: both pointers are valid by their types, and the buffer has the array's length.
        unsafe {
            let jni = &(**self.0).v1_1;
            let length = (jni.GetArrayLength)(self.0, array);
            let mut bytes = vec![0_u8; length as usize];
            (jni.GetByteArrayRegion)(self.0, array, 0, length, bytes.as_mut_ptr().cast());
            bytes
        }
    }

    fn text(self, array: Array) -> String {
        String::from_utf8(self.bytes(array)).unwrap_or_default()
    }

    /// A new array. If the heap is full, it is `null` and the JVM throws when the method returns.
    fn array(self, text: &str) -> Array {
        let Ok(length) = jsize::try_from(text.len()) else {
            return NULL;
        };
        // SAFETY: the environment is valid by its type, and the new array has the text's length.
        unsafe {
            let jni = &(**self.0).v1_1;
            let array = (jni.NewByteArray)(self.0, length);
            if !array.is_null() {
                (jni.SetByteArrayRegion)(self.0, array, 0, length, text.as_ptr().cast());
            }
            Array(array)
        }
    }
}

/// Keeps a panic from reaching the JVM.
fn guarded<T>(after_panic: T, call: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        FAILURE.set(Some(defect(panic).into()));
        after_panic
    })
}

fn fallible<E: Into<RawFailure>>(call: impl FnOnce() -> Result<jlong, E>) -> jlong {
    guarded(-1, || {
        call().unwrap_or_else(|error| {
            FAILURE.set(Some(error.into()));
            -1
        })
    })
}

/// Runs a call that returns text, like [`fallible`]. A failure returns `null`.
fn fallible_text(env: Env, call: impl FnOnce() -> Result<String, Error>) -> Array {
    guarded(NULL, || match call() {
        Ok(text) => env.array(&text),
        Err(error) => {
            FAILURE.set(Some(error.into()));
            NULL
        }
    })
}

/// `(retry_after + 1) << 8 | outcome`, where no delay is -1.
fn packed(outcome: Outcome) -> jlong {
    let delay = outcome.retry_after().map_or(-1, nanos);
    (delay.min((jlong::MAX >> 8) - 1) + 1) << 8 | jlong::from(outcome.number())
}

/// The fields of this thread's last failure, one per line, with the message last.
#[unsafe(export_name = "Java_io_quorate_internal_Jni_takeFailure")]
extern "system" fn take_failure(env: Env, _: jclass) -> Array {
    FAILURE.take().map_or(NULL, |failure| {
        let RawFailure {
            code,
            number,
            message,
            retryable,
            next_step,
            retry_after,
            refused,
        } = failure;
        let refused = refused.unwrap_or_default();
        let retry_after = retry_after.unwrap_or(-1);
        env.array(&format!(
            "{code}\n{number}\n{retryable}\n{next_step}\n{retry_after}\n{refused}\n{message}"
        ))
    })
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativePick")]
extern "system" fn pick(env: Env, _: jclass, target: jlong, call: Array) -> jlong {
    fallible(|| pick::pick(target, &env.bytes(call)))
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_choice")]
extern "system" fn choice(_: Env, _: jclass, ticket: jlong) -> jlong {
    guarded(None, || pick::choice(ticket)).unwrap_or(0)
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_report")]
extern "system" fn report(
    _: Env,
    _: jclass,
    ticket: jlong,
    outcome: jint,
    latency: jlong,
    retry_after: jlong,
) {
    guarded((), || pick::report(ticket, outcome, latency, retry_after));
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeFinish")]
extern "system" fn finish(
    env: Env,
    _: jclass,
    ticket: jlong,
    outcome: jint,
    retry_after: jlong,
    status: jint,
    is_marked: jboolean,
    latency: jlong,
    traceparent: Array,
) {
    guarded((), || {
        let verdict = pick::verdict(outcome, retry_after, status, is_marked);
        pick::finish(ticket, verdict, latency, &env.text(traceparent));
    });
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeRoutingHeaders")]
extern "system" fn routing_headers(env: Env, _: jclass, client: jlong, service: Array) -> Array {
    fallible_text(env, || {
        let service = target::with_client(client, |client| client.service(&env.text(service)))??;
        Ok(service.routing_headers().join(","))
    })
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeOpenAttempts")]
extern "system" fn open_attempts(
    env: Env,
    _: jclass,
    client: jlong,
    call: Array,
    retries: jint,
) -> jlong {
    fallible(|| attempts::open(client, &env.bytes(call), retries))
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativePickAttempt")]
extern "system" fn pick_attempt(_: Env, _: jclass, number: jlong) -> jlong {
    fallible(|| attempts::pick(number))
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_timeLimit")]
extern "system" fn time_limit(_: Env, _: jclass, number: jlong, is_of_attempt: jboolean) -> jlong {
    guarded(None, || attempts::time_limit(number, is_of_attempt)).unwrap_or(-1)
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_freeAttempts")]
extern "system" fn free_attempts(_: Env, _: jclass, number: jlong) {
    guarded((), || attempts::free(number));
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeIsIdempotent")]
extern "system" fn is_idempotent(env: Env, _: jclass, method: Array) -> jboolean {
    guarded(false, || exchange::is_idempotent(&env.text(method)))
}

/// `?` while the policy is not known.
#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeIncomingHeaders")]
extern "system" fn incoming_headers(env: Env, _: jclass, client: jlong, service: Array) -> Array {
    fallible_text(env, || {
        let names =
            target::with_client(client, |client| client.incoming_headers(&env.text(service)))?;
        Ok(names.map_or_else(|| "?".to_owned(), |names| names.join(",")))
    })
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeReceive")]
extern "system" fn receive(
    env: Env,
    _: jclass,
    client: jlong,
    call: Array,
    certificate: Array,
    trusts_header: jboolean,
) -> Array {
    fallible_text(env, || {
        let certificate = (!certificate.0.is_null()).then(|| env.bytes(certificate));
        provider::receive(
            client,
            &env.bytes(call),
            certificate.as_deref(),
            trusts_header,
        )
    })
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeTryAdmit")]
extern "system" fn try_admit(env: Env, _: jclass, client: jlong, call: Array) -> jlong {
    fallible(|| pick::try_admit(client, &env.bytes(call)))
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_release")]
extern "system" fn release(_: Env, _: jclass, ticket: jlong) {
    guarded((), || pick::release(ticket));
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeReportServed")]
extern "system" fn report_served(
    env: Env,
    _: jclass,
    client: jlong,
    service: Array,
    status: jint,
    has_retry_after: jboolean,
    is_marked: jboolean,
    has_failed: jboolean,
    latency: jlong,
) {
    guarded((), || {
        let served = Served {
            status: status.try_into().ok(),
            has_retry_after,
            is_marked,
            has_failed,
            latency: pick::optional(latency).unwrap_or_default(),
        };
        // A closed client reports nothing.
        let _ = target::with_client(client, |client| {
            client.report_served(&env.text(service), &served);
        });
    });
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeHttpOutcome")]
extern "system" fn http_outcome(env: Env, _: jclass, status: jint, retry_after: Array) -> jlong {
    packed(guarded(Outcome::Cancelled, || {
        let status = u16::try_from(status).unwrap_or(u16::MAX);
        let retry_after = (!retry_after.0.is_null()).then(|| env.text(retry_after));
        Outcome::of_http(status, retry_after.as_deref())
    }))
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeGrpcOutcome")]
extern "system" fn grpc_outcome(
    env: Env,
    _: jclass,
    code: jint,
    message: Array,
    pushback: Array,
) -> jlong {
    packed(guarded(Outcome::Cancelled, || {
        let status = GrpcStatus {
            code,
            message: &env.text(message),
            pushback: Some(&env.text(pushback)),
        };
        status.outcome()
    }))
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeGrpcForbidsRetry")]
extern "system" fn grpc_forbids_retry(env: Env, _: jclass, code: jint, pushback: Array) -> jint {
    guarded(0, || {
        let status = GrpcStatus {
            code,
            message: "",
            pushback: Some(&env.text(pushback)),
        };
        status.forbids_retry().into()
    })
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeLaneOf")]
extern "system" fn lane_of(env: Env, _: jclass, header: Array) -> Array {
    guarded(NULL, || {
        baggage::lane(&env.text(header)).map_or(NULL, |lane| env.array(&lane))
    })
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeWithLane")]
extern "system" fn with_lane(env: Env, _: jclass, header: Array, lane: Array) -> Array {
    guarded(NULL, || {
        let lane = Some(env.text(lane)).filter(|lane| !lane.is_empty());
        env.array(&baggage::with_lane(&env.text(header), lane.as_deref()))
    })
}

#[unsafe(export_name = "Java_io_quorate_internal_Jni_nativeMergeBaggage")]
extern "system" fn merge_baggage(env: Env, _: jclass, own: Array, incoming: Array) -> Array {
    guarded(NULL, || {
        env.array(&baggage::merge(&env.text(own), &env.text(incoming)))
    })
}
