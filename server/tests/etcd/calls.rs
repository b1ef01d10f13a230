//! The same calls, many in one message.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use quorate_proto::calls::{MOST_UNANSWERED, has_done_nothing};
use quorate_proto::v1::call_answer::Body as Answer;
use quorate_proto::v1::call_request::Body as Call;
use quorate_proto::v1::calls_client::CallsClient;
use quorate_proto::v1::{CallRequest, CallRequests};
use quorate_tests::proxy::Proxy;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{PATIENCE, point, put, start};

/// Sends one message; the answers in the order of its calls.
async fn exchange(channel: &Channel, calls: Vec<Option<Call>>) -> Result<Vec<Answer>, Status> {
    let numbered = |(number, body)| CallRequest {
        number,
        timeout_ms: 0,
        body,
    };
    let requests = (0..).zip(calls).map(numbered).collect();
    let message = tokio_stream::once(CallRequests {
        requests,
        withdrawn: Vec::new(),
    });
    let mut messages = CallsClient::new(channel.clone())
        .exchange(message)
        .await?
        .into_inner();
    let mut answers = BTreeMap::new();
    while let Some(message) = messages.message().await? {
        answers.extend(
            message
                .answers
                .into_iter()
                .map(|answer| (answer.number, answer.body.unwrap())),
        );
    }
    Ok(answers.into_values().collect())
}

fn client(address: &str) -> quorate::Client {
    quorate::Client::builder()
        .endpoints([address])
        .request_timeout(PATIENCE)
        .build()
        .unwrap()
}

#[tokio::test]
async fn calls_are_begun_in_order_and_fail_alone() {
    let (_server, channel) = start().await;
    let write = |key| Some(Call::Put(put(key, "v", 0)));
    let answers = exchange(&channel, vec![write("a"), write(""), None, write("b")])
        .await
        .unwrap();
    let [
        Answer::Put(first),
        Answer::Failure(empty),
        Answer::Failure(unknown),
        Answer::Put(last),
    ] = &answers[..]
    else {
        panic!("{answers:?}");
    };
    assert_eq!(
        [first, last].map(|put| put.header.unwrap().revision),
        [2, 3]
    );
    assert_eq!(empty.message, "etcdserver: key is not provided");
    assert_eq!(Code::from(unknown.code), Code::Unimplemented);
}

#[tokio::test]
async fn of_too_many_calls_none_is_made() {
    let (_server, channel) = start().await;
    let calls = vec![Some(Call::Put(put("k", "v", 0))); MOST_UNANSWERED + 1];
    let refused = exchange(&channel, calls).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert!(has_done_nothing(&refused));
    let read = exchange(&channel, vec![Some(Call::Range(point("k")))])
        .await
        .unwrap();
    assert!(matches!(&read[..], [Answer::Range(found)] if found.count == 0));
}

#[tokio::test]
async fn each_of_more_callers_than_a_stream_takes_gets_its_own_answer() {
    let (server, _) = start().await;
    let client = &client(server.address());
    let callers = (0..MOST_UNANSWERED + 50).map(|number| async move {
        let key = number.to_string();
        // Some are too large to go with the others.
        let value = key.repeat(if number % 100 == 0 { 10_000 } else { 1 });
        let written = client.put(key.clone(), value.clone()).await?;
        let found = client.get(key).await?.unwrap();
        assert_eq!((found.mod_revision, found.version), (written.revision, 1));
        assert_eq!(found.value, value);
        Ok::<(), quorate::Error>(())
    });
    try_join_all(callers).await.unwrap();
}

#[tokio::test]
async fn a_write_whose_answer_is_lost_with_the_stream_is_not_made_again() {
    let (server, _) = start().await;
    let proxy = Proxy::to(server.address()).await.unwrap();
    let (near, far) = (client(server.address()), client(&proxy.address()));
    far.put("opens", "the stream").await.unwrap();
    proxy.hold_answers_after(0);
    let cut = async {
        while near.get("k").await.unwrap().is_none() {}
        proxy.cut();
    };
    let (written, ()) = tokio::join!(far.put("k", "v"), cut);
    let error = written.unwrap_err();
    assert!(error.message().contains("outcome is unknown"), "{error}");
    proxy.release();
    assert_eq!(far.get("k").await.unwrap().unwrap().version, 1);
}
