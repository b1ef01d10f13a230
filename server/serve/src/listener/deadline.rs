//! Answers DEADLINE_EXCEEDED when the time a client gives in `grpc-timeout` is over, and drops
//! what was being done for it. tonic would say CANCELLED, which clients take for their own doing.

use std::time::Duration;

use futures::FutureExt;
use futures::future::Either;
use http::{HeaderMap, Request, Response};
use quorate_server_api::grpc_timeout;
use quorate_server_base::service_error::too_late;
use tonic::body::Body;

/// A call's response within its deadline. That ends with the answer's headers: a stream that has
/// begun is the client's to end.
pub(super) fn in_time<E, F: Future<Output = Result<Response<Body>, E>>>(
    time: Option<Duration>,
    answer: F,
) -> impl Future<Output = F::Output> {
    let Some(time) = time else {
        return Either::Left(answer);
    };
    let late = |_| Ok(tonic::Status::from(too_late()).into_http());
    let answer = tokio::time::timeout(time, answer);
    Either::Right(answer.map(move |answer| answer.unwrap_or_else(late)))
}

/// The time that a gRPC call may take.
pub(super) fn time_for<B>(request: &Request<B>) -> Option<Duration> {
    // The JSON gateway keeps the deadline itself, and reports it in JSON.
    let is_grpc = |_: &Duration| quorate_gateway::relative_path(request.uri().path()).is_none();
    time_given(request.headers()).filter(is_grpc)
}

/// The time a call may take; `None` if it does not say, or not so that it can be read.
fn time_given(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    // At most 8 digits and the unit.
    grpc_timeout::parse(text).filter(|_| text.len() <= 9)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    #[tokio::test]
    async fn a_call_that_takes_too_long_is_told_so() {
        let request = Request::builder().header("grpc-timeout", "5m");
        let request = request.body(Body::empty()).unwrap();
        let silent = std::future::pending::<Result<_, Infallible>>();
        let answer = in_time(time_for(&request), silent).await.unwrap();
        let status = tonic::Status::from_header_map(answer.headers()).unwrap();
        assert_eq!(status.code(), tonic::Code::DeadlineExceeded);
        assert_eq!(status.message(), "context deadline exceeded");
    }

    #[test]
    fn times_are_read_as_the_specification_has_them() {
        let read = |text: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", http::HeaderValue::from_static(text));
            time_given(&headers)
        };
        assert_eq!(read("250m"), Some(Duration::from_millis(250)));
        assert_eq!(read("3S"), Some(Duration::from_secs(3)));
        assert_eq!(read("2M"), Some(Duration::from_secs(120)));
        assert_eq!(
            read("99999999H"),
            Some(Duration::from_secs(99_999_999 * 3600))
        );
        assert_eq!(read("10u"), Some(Duration::from_micros(10)));
        assert_eq!(read("7n"), Some(Duration::from_nanos(7)));
        for bad in ["", "S", "5", "5s", "-5S", "123456789S"] {
            assert_eq!(read(bad), None, "{bad}");
        }
        assert_eq!(time_given(&HeaderMap::new()), None);
    }
}
