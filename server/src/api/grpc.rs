//! Implements a generated gRPC trait from a list of its RPCs.

use crate::service::Service;

/// The handler of the gRPC services that [`Service`] serves.
pub(super) struct Grpc(pub(super) Service);

/// Each RPC calls the [`Service`] method of the same name with its caller.
///
/// - `read if PREDICATE` marks the requests that change nothing, and so can be repeated when their response has no
///   room in the [budget](super::budget).
/// - Those under `streams` name the generated stream type, its messages, and the limit that pauses it.
macro_rules! handlers {
    (
        $api:path {
            $($method:ident($request:ty) -> $response:ty $(, read if $is_read:path)?;)*
        }
        $(streams { $($open:ident($opening:ty) -> $stream:ident<$item:ty>, $kind:expr;)* })?
    ) => {
        #[tonic::async_trait]
        impl $api for $crate::api::Grpc {
            $(
                async fn $method(
                    &self,
                    request: tonic::Request<$request>,
                ) -> Result<tonic::Response<$response>, tonic::Status> {
                    let (caller, request) = $crate::api::caller::split(request);
                    $(if $is_read(&request) {
                        let handler = || self.0.$method(&caller, Clone::clone(&request));
                        let response = $crate::api::budget::read(handler).await?;
                        return Ok(tonic::Response::new(response.send()));
                    })?
                    let response = self.0.$method(&caller, request).await?;
                    Ok(tonic::Response::new($crate::api::budget::written(response)?.send()))
                }
            )*
            $($(
                type $stream = $crate::api::grpc_stream::Placeholder<$item>;

                async fn $open(
                    &self,
                    request: tonic::Request<$opening>,
                ) -> Result<tonic::Response<Self::$stream>, tonic::Status> {
                    let (caller, request) = $crate::api::caller::split(request);
                    let messages = self.0.$open(&caller, request).await?;
                    Ok($crate::api::grpc_stream::respond(messages, $kind))
                }
            )*)?
        }
    };
}

pub(super) use handlers;

/// The predicate of an RPC that never writes.
pub(super) fn always<T>(_request: &T) -> bool {
    true
}
