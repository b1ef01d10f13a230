//! `quorate.v1.Calls`: etcd's small calls, many in one message. Each is the same operation as its etcd RPC.

use std::collections::HashMap;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::future::{AbortHandle, AbortRegistration, Abortable, BoxFuture};
use futures::stream::{self, FuturesUnordered};
use futures::{FutureExt, Stream, StreamExt};
use prost::Message as _;
use quorate_proto::calls::{LARGEST_MESSAGE, MOST_UNANSWERED, nothing_done};
use quorate_proto::etcdserverpb::{DeleteRangeRequest, RangeRequest, TxnRequest, request_op};
use quorate_proto::v1::call_answer::Body as Answer;
use quorate_proto::v1::call_request::Body as Call;
use quorate_proto::v1::calls_server::{Calls, CallsServer};
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::{CallAnswer, CallAnswers, CallRequest, CallRequests};
use quorate_scheduler::{Lane, has_turns, poll_turn};
use quorate_server_api::budget::{Held, Hold, Scope, read, written};
use quorate_server_api::caller;
use quorate_server_api::grpc_stream::{Placeholder, respond};
use quorate_server_api::request_metrics::{Method, Timer};
use quorate_server_base::service_error;
use quorate_server_base::service_error::ServiceError;
use quorate_server_service::{Caller, Service};
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Request, Response, Status, Streaming};

use super::Grpc;

/// Size at which a message of responses is full.
const MESSAGE_BYTES: usize = 256 << 10;
/// A transaction with more operations than this may return many values.
const FEW_OPERATIONS: usize = 4;
/// The calls of a heavy sender that begin in one turn.
const CALLS_IN_TURN: usize = 32;

pub(crate) fn server(service: Service) -> CallsServer<impl Calls> {
    CallsServer::new(Grpc(service)).max_decoding_message_size(LARGEST_MESSAGE)
}

#[tonic::async_trait]
impl Calls for Grpc {
    type ExchangeStream = Placeholder<CallAnswers>;

    async fn exchange(
        &self,
        request: Request<Streaming<CallRequests>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let (caller, requests) = caller::split(request);
        let (caller, end) = self.0.open_stream(&caller).await?;
        let exchange = Exchange {
            end,
            service: self.0.clone(),
            caller,
            requests,
            rest: Default::default(),
            begun: FuturesUnordered::new(),
            in_flight: HashMap::new(),
            takes_more: true,
            last_word: None,
        };
        // Some proxies hold headers back until there is a message.
        let greeting = stream::iter([Ok(CallAnswers::default())]);
        // Not paused as a whole: each call takes its own room in the budget.
        Ok(respond(greeting.chain(exchange), None))
    }
}

/// The responses of one stream. Calls are taken only while the client reads them, and are dropped with the stream.
struct Exchange {
    service: Service,
    /// The sender of every call on the stream.
    caller: Caller,
    requests: Streaming<CallRequests>,
    /// The calls of the last message that have not begun.
    rest: std::vec::IntoIter<CallRequest>,
    end: BoxFuture<'static, ServiceError>,
    begun: FuturesUnordered<BoxFuture<'static, Held<CallAnswer>>>,
    /// The running calls, by call number.
    in_flight: HashMap<u64, (AbortHandle, Timer)>,
    takes_more: bool,
    /// The error that ends the stream. It is sent after the responses to all calls that have begun.
    last_word: Option<Status>,
}

impl Exchange {
    /// Takes the calls that have arrived; ready when it will take no more.
    fn poll_take(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if let Poll::Ready(status) = self.end.poll_unpin(context) {
            return Poll::Ready(Err(status.into()));
        }
        loop {
            if self.rest.len() > 0 {
                self.begin_calls();
                if self.rest.len() > 0 {
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
                std::task::ready!(poll_turn(context));
            }
            let Some(message) = std::task::ready!(self.requests.poll_next_unpin(context)) else {
                return Poll::Ready(Ok(()));
            };
            let CallRequests {
                requests,
                withdrawn,
            } = message?;
            withdrawn
                .iter()
                .filter_map(|number| self.in_flight.get(number))
                .for_each(|(withdrawal, _)| withdrawal.abort());
            if self.begun.len() + requests.len() > MOST_UNANSWERED {
                let why = format!(
                    "too many requests in flight on one stream (the limit is {MOST_UNANSWERED})"
                );
                return Poll::Ready(Err(Status::resource_exhausted(why)));
            }
            self.rest = requests.into_iter();
        }
    }

    fn begin_calls(&mut self) {
        // They share one reading of the clock, in both directions.
        let now = Instant::now();
        let part = if has_turns() {
            CALLS_IN_TURN
        } else {
            usize::MAX
        };
        for request in self.rest.by_ref().take(part) {
            let (withdrawal, withdrawn) = AbortHandle::new_pair();
            let timer = Timer::start(method(&request), now);
            self.in_flight.insert(request.number, (withdrawal, timer));
            let (number, is_large) = (request.number, may_return_many(&request));
            let (service, caller) = (self.service.clone(), self.caller.clone());
            let call = answer(service, caller, request, withdrawn).boxed();
            self.begun.push(if is_large {
                in_own_task(number, call).boxed()
            } else {
                call
            });
        }
    }
}

impl Stream for Exchange {
    type Item = Result<CallAnswers, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        std::task::ready!(poll_turn(context));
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
            let answer = answer.send();
            bytes += answer.encoded_len();
            answers.push(answer);
            if poll_turn(context).is_pending() {
                break;
            }
        }
        if !answers.is_empty() {
            let now = Instant::now();
            for answer in &answers {
                if let Some((_, timer)) = self.in_flight.remove(&answer.number) {
                    timer.finish(code(answer), now);
                }
            }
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
) -> Held<CallAnswer> {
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
        Err(_) => Err(service_error::too_late().into()),
    };
    numbered(request.number, made)
}

fn method(request: &CallRequest) -> Method {
    match request.body {
        Some(Call::Put(_)) => Method::CALL_PUT,
        Some(Call::Range(_)) => Method::CALL_RANGE,
        Some(Call::Txn(_)) => Method::CALL_TXN,
        Some(Call::DeleteRange(_)) => Method::CALL_DELETE_RANGE,
        Some(Call::LeaseGrant(_)) => Method::CALL_LEASE_GRANT,
        Some(Call::LeaseRevoke(_)) => Method::CALL_LEASE_REVOKE,
        Some(Call::Queue(_)) => Method::CALL_QUEUE,
        None => Method::CALL_OTHER,
    }
}

fn code(answer: &CallAnswer) -> Code {
    match &answer.body {
        Some(Answer::Failure(failure)) => Code::from_i32(failure.code),
        _ => Code::Ok,
    }
}

fn numbered(number: u64, result: Result<Held<Answer>, Status>) -> Held<CallAnswer> {
    let failure = |status: Status| Held(Answer::Failure(status.into()), Hold::default());
    result.unwrap_or_else(failure).map(|body| CallAnswer {
        number,
        body: Some(body),
    })
}

async fn make(
    service: &Service,
    caller: &Caller,
    call: Option<Call>,
) -> Result<Held<Answer>, Status> {
    let call = call.ok_or_else(|| service_error::unimplemented("this kind of call"))?;
    Ok(match call {
        Call::Range(request) => {
            let response = read(|| service.range(caller, request.clone())).await?;
            response.map(Answer::Range)
        }
        Call::Txn(request) if Service::is_read_only(&request) => {
            let response = read(|| service.txn(caller, request.clone())).await?;
            response.map(Answer::Txn)
        }
        Call::Txn(request) => written(service.txn(caller, request).await?)?.map(Answer::Txn),
        Call::Put(request) => written(service.put(caller, request).await?)?.map(Answer::Put),
        Call::DeleteRange(request) => {
            written(service.delete_range(caller, request).await?)?.map(Answer::DeleteRange)
        }
        Call::LeaseGrant(request) => {
            written(service.lease_grant(caller, request).await?)?.map(Answer::LeaseGrant)
        }
        Call::LeaseRevoke(request) => {
            written(service.lease_revoke(caller, request).await?)?.map(Answer::LeaseRevoke)
        }
        Call::Queue(change) => {
            let outcome = Box::pin(service.change_queue(caller, change)).await?;
            written(outcome)?.map(Answer::Queue)
        }
    })
}

/// Finishes a call even while the stream is not polled. Otherwise a response that another thread has built would wait
/// for a client that does not read, without being counted.
async fn in_own_task(
    number: u64,
    mut call: BoxFuture<'static, Held<CallAnswer>>,
) -> Held<CallAnswer> {
    // The first poll happens here, so that calls begin in order.
    if let Poll::Ready(answer) = futures::poll!(&mut call) {
        return answer;
    }
    let call = Box::pin(Scope::new(Scope::account()).run(call));
    let task = tokio::spawn(quorate_scheduler::inherit(Lane::Calls, call));
    AbortOnDropHandle::new(task).await.unwrap_or_else(|error| {
        let status = Status::internal(format!("a request handler failed: {error}"));
        numbered(number, Err(status))
    })
}

/// Whether the response can hold more than a few values.
fn may_return_many(request: &CallRequest) -> bool {
    let range = |range: &RangeRequest| !range.range_end.is_empty() && range.limit != 1;
    let delete = |delete: &DeleteRangeRequest| !delete.range_end.is_empty() && delete.prev_kv;
    let txn = |txn: &TxnRequest| {
        let mut operations = txn.success.iter().chain(&txn.failure);
        txn.success.len().max(txn.failure.len()) > FEW_OPERATIONS
            || operations.any(|operation| match &operation.request {
                Some(request_op::Request::RequestRange(request)) => range(request),
                Some(request_op::Request::RequestDeleteRange(request)) => delete(request),
                Some(request_op::Request::RequestTxn(_)) => true,
                Some(request_op::Request::RequestPut(_)) | None => false,
            })
    };
    match &request.body {
        Some(Call::Range(request)) => range(request),
        Some(Call::DeleteRange(request)) => delete(request),
        Some(Call::Txn(request)) => txn(request),
        Some(Call::Queue(change)) => matches!(change.action, Some(Action::Round(_))),
        _ => false,
    }
}
