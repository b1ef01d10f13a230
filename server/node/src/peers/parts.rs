//! Answers that are too large for one message: sent in parts, and put together again.
//!
//! The answers of a batch of commands can be of any size, and the commands have taken effect by then: there is no
//! refusing them any more.

use bytes::Bytes;
use prost::Message as _;
use quorate_proto::v1::peer_answer::Body;
use quorate_proto::v1::{AnswerPart, PeerAnswer};

/// Size of a part; what is not larger is not cut.
const PART_BYTES: usize = 4 << 20;
/// The largest answer that is put together. A message of gRPC's to the client could not be larger either.
const LARGEST_ANSWER: usize = 2 << 30;

/// The messages an answer is sent in, each with its size.
pub(crate) fn split(answer: PeerAnswer) -> Vec<(usize, PeerAnswer)> {
    let bytes = answer.encoded_len();
    if bytes <= PART_BYTES {
        return vec![(bytes, answer)];
    }
    let number = answer.number;
    let mut rest = Bytes::from(answer.encode_to_vec());
    drop(answer);
    let mut parts = Vec::new();
    while !rest.is_empty() {
        let bytes = rest.split_to(rest.len().min(PART_BYTES));
        let size = bytes.len();
        let is_last = rest.is_empty();
        let body = Some(Body::Part(AnswerPart { bytes, is_last }));
        parts.push((size, PeerAnswer { number, body }));
    }
    parts
}

/// The parts of an answer that have come so far.
#[derive(Default)]
pub(super) struct Parts(Vec<u8>);

impl Parts {
    /// Takes a part; gives the answer with the last. An error is a clause for people.
    pub(super) fn add(&mut self, part: &AnswerPart) -> Result<Option<Body>, &'static str> {
        if self.0.len() + part.bytes.len() > LARGEST_ANSWER {
            return Err("the peer's response is too large");
        }
        self.0.extend_from_slice(&part.bytes);
        if !part.is_last {
            return Ok(None);
        }
        let whole = PeerAnswer::decode(Bytes::from(std::mem::take(&mut self.0)));
        let body = whole.ok().and_then(|whole| whole.body);
        body.map(Some).ok_or("cannot decode the peer's response")
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::etcdserverpb::DeleteRangeResponse;
    use quorate_proto::mvccpb::KeyValue;
    use quorate_proto::v1::forward_outcome::Outcome;
    use quorate_proto::v1::{ForwardAnswer, ForwardOutcome};

    use super::*;

    fn answer(values: usize) -> PeerAnswer {
        let kv = KeyValue {
            value: Bytes::from(vec![7; 1 << 20]),
            ..KeyValue::default()
        };
        let deleted = DeleteRangeResponse {
            prev_kvs: vec![kv; values],
            ..DeleteRangeResponse::default()
        };
        let outcome = Some(Outcome::DeleteRange(deleted));
        let outcomes = vec![ForwardOutcome { outcome }];
        PeerAnswer {
            number: 9,
            body: Some(Body::Forward(ForwardAnswer { outcomes, index: 3 })),
        }
    }

    #[test]
    fn a_large_answer_comes_together_again_and_a_small_one_stays_whole() {
        let small = answer(1);
        assert_eq!(split(small.clone())[0].1, small);
        let large = answer(10);
        let sent = split(large.clone());
        assert_eq!(sent.len(), 3);
        let mut parts = Parts::default();
        let mut whole = None;
        for (bytes, message) in sent {
            assert!(whole.is_none() && message.number == 9 && bytes <= PART_BYTES);
            let Some(Body::Part(part)) = message.body else {
                panic!("not a part");
            };
            whole = parts.add(&part).unwrap();
        }
        assert_eq!(whole, large.body);
    }

    #[test]
    fn parts_of_nothing_are_refused() {
        let part = AnswerPart {
            bytes: Bytes::from_static(b"\xff\xff"),
            is_last: true,
        };
        assert!(Parts::default().add(&part).is_err());
    }
}
