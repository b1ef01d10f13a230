//! `quorate.v1.Calls`: etcd's small calls, many in one message. Each is the same operation as its etcd RPC.

use std::collections::HashMap;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{AbortHandle, AbortRegistration, Abortable, BoxFuture};
use futures::stream::{self, BoxStream, FuturesUnordered};
use futures::{FutureExt, Stream, StreamExt};
use prost::Message as _;
use quorate_proto::calls::{LARGEST_MESSAGE, MOST_UNANSWERED, nothing_done};
use quorate_proto::v1::call_answer::Body as Answer;
use quorate_proto::v1::call_request::Body as Call;
use quorate_proto::v1::calls_server::{Calls, CallsServer};
use quorate_proto::v1::{CallAnswer, CallAnswers, CallRequest, CallRequests};
use tonic::{Request, Response, Status, Streaming};

use crate::api::{Grpc, caller};
use crate::service::{Caller, Service};
use crate::status;

/// Size from which a message of answers is full.
const MESSAGE_BYTES: usize = 256 << 10;

pub(crate) fn server(service: Service) -> CallsServer<impl Calls> {
    CallsServer::new(Grpc(service)).max_decoding_message_size(LARGEST_MESSAGE)
}

#[tonic::async_trait]
impl Calls for Grpc {
    type ExchangeStream = BoxStream<'static, Result<CallAnswers, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<CallRequests>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let (caller, requests) = caller::split(request);
        let exchange = Exchange {
            end: self.0.end_of_stream(&caller),
            service: self.0.clone(),
            caller,
            requests,
            begun: FuturesUnordered::new(),
            withdrawals: HashMap::new(),
            takes_more: true,
            last_word: None,
        };
        // Some proxies hold headers back until there is a message.
        let greeting = stream::iter([Ok(CallAnswers::default())]);
        Ok(Response::new(greeting.chain(exchange).boxed()))
    }
}

/// The answers of one stream. Calls are taken only while the client reads them, and are dropped with the stream.
struct Exchange {
    service: Service,
    /// The sender of every call on the stream.
    caller: Caller,
    requests: Streaming<CallRequests>,
    end: BoxFuture<'static, Status>,
    begun: FuturesUnordered<BoxFuture<'static, CallAnswer>>,
    /// By number.
    withdrawals: HashMap<u64, AbortHandle>,
    takes_more: bool,
    /// Why it takes no more: said when all that was begun is answered.
    last_word: Option<Status>,
}

impl Exchange {
    /// Takes the calls that have arrived; ready when it will take no more.
    fn poll_take(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if let Poll::Ready(status) = self.end.poll_unpin(context) {
            return Poll::Ready(Err(status));
        }
        while let Some(message) = std::task::ready!(self.requests.poll_next_unpin(context)) {
            let CallRequests {
                requests,
                withdrawn,
            } = message?;
            withdrawn
                .iter()
                .filter_map(|number| self.withdrawals.get(number))
                .for_each(AbortHandle::abort);
            if self.begun.len() + requests.len() > MOST_UNANSWERED {
                let why = format!(
                    "too many requests in flight on one stream (the limit is {MOST_UNANSWERED})"
                );
                return Poll::Ready(Err(Status::resource_exhausted(why)));
            }
            for request in requests {
                let (withdrawal, withdrawn) = AbortHandle::new_pair();
                self.withdrawals.insert(request.number, withdrawal);
                self.begun.push(
                    answer(
                        self.service.clone(),
                        self.caller.clone(),
                        request,
                        withdrawn,
                    )
                    .boxed(),
                );
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl Stream for Exchange {
    type Item = Result<CallAnswers, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.takes_more
            && let Poll::Ready(end) = self.poll_take(context)
        {
            self.takes_more = false;
            self.last_word = end.err().map(nothing_done);
        }
        let (mut answers, mut bytes) = (Vec::new(), 0);
        while bytes < MESSAGE_BYTES
            && let Poll::Ready(Some(answer)) = self.begun.poll_next_unpin(context)
        {
            self.withdrawals.remove(&answer.number);
            bytes += answer.encoded_len();
            answers.push(answer);
        }
        if !answers.is_empty() {
            Poll::Ready(Some(Ok(CallAnswers { answers })))
        } else if self.takes_more || !self.begun.is_empty() {
            Poll::Pending
        } else {
            Poll::Ready(self.last_word.take().map(Err))
        }
    }
}

async fn answer(
    service: Service,
    caller: Caller,
    request: CallRequest,
    withdrawn: AbortRegistration,
) -> CallAnswer {
    let time = match request.timeout_ms {
        0 => Duration::MAX,
        milliseconds => Duration::from_millis(milliseconds.into()),
    };
    let made = tokio::time::timeout(
        time,
        Abortable::new(make(&service, &caller, request.body), withdrawn),
    )
    .await;
    let made = match made {
        Ok(Ok(made)) => made,
        Ok(Err(_)) => Err(Status::cancelled("etcdserver: request canceled")),
        Err(_) => Err(status::too_late()),
    };
    CallAnswer {
        number: request.number,
        body: Some(made.unwrap_or_else(|status| Answer::Failure(status.into()))),
    }
}

async fn make(service: &Service, caller: &Caller, call: Option<Call>) -> Result<Answer, Status> {
    Ok(
        match call.ok_or_else(|| status::unimplemented("this kind of call"))? {
            Call::Range(request) => Answer::Range(service.range(caller, request).await?),
            Call::Put(request) => Answer::Put(service.put(caller, request).await?),
            Call::DeleteRange(request) => {
                Answer::DeleteRange(service.delete_range(caller, request).await?)
            }
            Call::Txn(request) => Answer::Txn(service.txn(caller, request).await?),
            Call::LeaseGrant(request) => {
                Answer::LeaseGrant(service.lease_grant(caller, request).await?)
            }
            Call::LeaseRevoke(request) => {
                Answer::LeaseRevoke(service.lease_revoke(caller, request).await?)
            }
        },
    )
}
