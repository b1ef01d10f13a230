//! Replaces tonic's errors for a request over the message size limit. They name no remedy, and etcd's clients take the
//! code `OutOfRange` for a compacted revision.

use http::header::USER_AGENT;
use http::{HeaderMap, Request, Response};
use quorate_server_base::service_error::from_code;
use quorate_server_node::member::MESSAGE_OVERHEAD;
use quorate_types::ErrorCode;
use tonic::body::Body;
use tonic::{Code, Status};

/// The form of the error, which depends on the client and the service.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Form {
    /// grpc-go's code and text, which etcd's clients match.
    #[default]
    Etcd,
    /// For an SDK, at a service of etcd that `--max-request-size` limits.
    SdkConfigurable,
    /// For an SDK, at any other service. An SDK would retry `ResourceExhausted`.
    Sdk,
    /// Our text with gRPC's usual code, for other clients of the services that are not etcd's.
    Grpc,
}

impl Form {
    pub(super) fn of<B>(request: &Request<B>) -> Self {
        let path = request.uri().path();
        let is_etcd = ["/etcdserverpb.", "/v3lockpb.", "/v3electionpb."]
            .iter()
            .any(|package| path.starts_with(package));
        match (is_from_sdk(request.headers()), is_etcd) {
            (true, true) if !path.starts_with("/etcdserverpb.Auth/") => Self::SdkConfigurable,
            (true, _) => Self::Sdk,
            (false, true) => Self::Etcd,
            (false, false) => Self::Grpc,
        }
    }

    /// Replaces the error of a call that failed before its response began.
    pub(super) fn in_response(self, response: Response<Body>) -> Response<Body> {
        let status = response.extensions().get();
        match status.and_then(|status| self.translate(status)) {
            Some(status) => status.into_http(),
            None => response,
        }
    }

    /// `None` for any other error.
    pub(super) fn translate(self, status: &Status) -> Option<Status> {
        let (size, limit) = size_and_limit(status)?;
        // Released commands recognize the error by "larger than max".
        let message = |limit: usize, alternative: &str| {
            let size = size.map_or("decompressed".into(), |size| format!("{size} bytes"));
            format!(
                "request larger than maximum size ({size}; the limit is {limit} bytes); send less in one request{alternative}"
            )
        };
        let ours = |message: String| Status::from(from_code(ErrorCode::InvalidArgument, &message));
        Some(match self {
            Self::Etcd => Status::resource_exhausted(match size {
                Some(size) => {
                    format!("grpc: received message larger than max ({size} vs. {limit})")
                }
                None => {
                    format!("grpc: received message after decompression larger than max {limit}")
                }
            }),
            Self::SdkConfigurable => ours(message(
                limit.saturating_sub(MESSAGE_OVERHEAD),
                ", or raise the servers' --max-request-size",
            )),
            Self::Sdk => ours(message(limit, "")),
            Self::Grpc => from_code(ErrorCode::ResourceExhausted, &message(limit, "")).into(),
        })
    }
}

/// The SDKs put their client name before tonic's.
fn is_from_sdk(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).map(|agent| agent.as_bytes());
    let last_word =
        agent.and_then(|agent| Some(&agent[agent.iter().rposition(|&byte| byte == b' ')?..]));
    last_word.is_some_and(|word| word.starts_with(b" tonic/"))
}

/// Gives a response from etcd's JSON gateway the error that etcd returns.
pub fn in_response(response: Response<Body>) -> Response<Body> {
    Form::Etcd.in_response(response)
}

/// Reads tonic's error. It has no size if decompression stopped at the limit.
fn size_and_limit(status: &Status) -> Option<(Option<usize>, usize)> {
    let message = status.message();
    let (size, limit) = match status.code() {
        Code::OutOfRange => message
            .strip_prefix("Error, decoded message length too large: found ")?
            .strip_suffix(" bytes")?
            .split_once(" bytes, the limit is: ")?,
        Code::ResourceExhausted => {
            let rest = message.strip_prefix("Error decompressing: size limit, of ")?;
            ("", rest.split_once(' ')?.0)
        }
        _ => return None,
    };
    Some((size.parse().ok(), limit.parse().ok()?))
}
