//! Implements a generated gRPC trait from a list of its RPCs.

/// Implements the trait for the `Grpc` that is in scope, a tuple struct around the service. Each RPC calls the service's
/// method of the same name with its caller.
///
/// - `read if PREDICATE` marks the requests that change nothing, and so can be repeated when their response has no
///   room in the [budget](super::budget).
/// - Those under `streams` name the generated stream type, its messages, and the limit that pauses it;
///   `from FUNCTION` converts the request first.
#[macro_export]
macro_rules! handlers {
    (
        $api:path {
            $($method:ident($request:ty) -> $response:ty $(, read if $is_read:path)?;)*
        }
        $(streams { $($open:ident($opening:ty) -> $stream:ident<$item:ty>, $kind:expr $(, from $convert:path)?;)* })?
    ) => {
        #[tonic::async_trait]
        impl $api for Grpc {
            $(
                async fn $method(
                    &self,
                    request: tonic::Request<$request>,
                ) -> Result<tonic::Response<$response>, tonic::Status> {
                    let (caller, request) = $crate::caller::split(request);
                    $(if $is_read(&request) {
                        let handler = || self.0.$method(&caller, Clone::clone(&request));
                        let response = $crate::budget::read(handler).await?;
                        return Ok(tonic::Response::new(response.send()));
                    })?
                    let response = self.0.$method(&caller, request).await?;
                    Ok(tonic::Response::new($crate::budget::written(response)?.send()))
                }
            )*
            $($(
                type $stream = $crate::grpc_stream::Placeholder<$item>;

                async fn $open(
                    &self,
                    request: tonic::Request<$opening>,
                ) -> Result<tonic::Response<Self::$stream>, tonic::Status> {
                    let (caller, request) = $crate::caller::split(request);
                    $(let request = $convert(request);)?
                    let messages = self.0.$open(&caller, request).await?;
                    Ok($crate::grpc_stream::respond(messages, $kind))
                }
            )*)?
        }
    };
}

/// The predicate of an RPC that never writes.
pub fn always<T>(_request: &T) -> bool {
    true
}
