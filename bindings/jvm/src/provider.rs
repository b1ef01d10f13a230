//! For provider middleware: reading a request by its policy, and the response to one that is not admitted.

use std::collections::HashMap;

use quorate::Error;
use quorate::exchange::{self, Incoming, Rejected};

use crate::call::Description;
use crate::pick::optional;
use crate::target;

/// Lines: the caller, whether it is verified, and then the name and the value of each propagated header. The core lets
/// none of them have a line break.
pub(crate) fn receive(
    client: i64,
    call: &[u8],
    certificate: Option<&[u8]>,
    trusts_header: bool,
) -> Result<String, Error> {
    let described = Description::decode(call)?;
    let incoming = Incoming {
        call: described.call(),
        certificate,
        trusts_header,
    };
    let received = target::with_client(client, |client| {
        client.receive(described.service, &incoming)
    })?;
    let mut lines = vec![received.caller, received.is_verified.to_string()];
    lines.extend(
        received
            .propagated
            .into_iter()
            .flat_map(<[String; 2]>::from),
    );
    Ok(lines.join("\n"))
}

#[derive(uniffi::Record)]
pub(crate) struct RawRejection {
    status: i32,
    headers: HashMap<String, String>,
    body: String,
}

/// The response for an admission's error.
#[uniffi::export]
fn rejection(
    code: String,
    message: String,
    retry_after: Option<i64>,
    refused: Option<String>,
    is_grpc: bool,
) -> RawRejection {
    let rejected = Rejected {
        code: &code,
        message: &message,
        retry_after: retry_after.and_then(optional),
        refused: refused.as_deref(),
    };
    let response = rejected.response(is_grpc);
    let headers = response.headers.into_iter();
    RawRejection {
        status: response.status.into(),
        headers: headers
            .map(|(name, value)| (name.to_owned(), value))
            .collect(),
        body: response.body,
    }
}

/// The value of `quorate-refused` for an HTTP status or gRPC code, if it is that of a rejection.
#[uniffi::export]
fn refusal_mark(status: i32) -> Option<String> {
    exchange::refusal_mark(status.try_into().ok()?).map(str::to_owned)
}

/// A header's value, decoded as Latin-1, as a policy and the next hop see it.
#[uniffi::export]
fn header_text(value: String) -> String {
    exchange::latin1_header_text(&value)
}
