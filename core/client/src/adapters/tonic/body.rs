//! The two bodies of a call: what is sent, which may have to be sent again, and what comes back,
//! at whose end the status is.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use antidote::Mutex;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use quorate_balance::Outcome;
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::Status;
use tonic::body::Body;

use super::channel::status_in;
use crate::adapters::attempts::Attempt as Picked;
use crate::adapters::failure::outcome_of;
use crate::exchange::Verdict;

/// Most bytes of a call that are kept to be sent again.
const MOST_KEPT: usize = 256 * 1024;

/// What a call sends, to one instance after the other. Behind a lock, because a transport that is
/// done with a body says so by dropping it whenever it likes; only the newest attempt reads.
#[derive(Clone)]
pub(super) struct Replayed {
    source: Arc<Mutex<Source>>,
}

#[derive(Default)]
struct Source {
    rest: Body,
    /// What was read of it so far, if that is kept.
    kept: Option<Vec<Bytes>>,
    bytes: usize,
    touched: bool,
    attempt: u32,
}

/// A body for one attempt: what was kept, then the rest.
struct Attempt {
    source: Arc<Mutex<Source>>,
    number: u32,
    /// How much of what was kept is sent.
    sent: usize,
}

impl Replayed {
    /// `keeps`: what is sent is kept, so that it can be sent again.
    pub(super) fn new(body: Body, keeps: bool) -> Self {
        let source = Source {
            rest: body,
            kept: keeps.then(Vec::new),
            ..Source::default()
        };
        Self {
            source: Arc::new(Mutex::new(source)),
        }
    }

    /// The body of the next attempt; that of the one before ends.
    pub(super) fn to_send(&self) -> Body {
        let number = {
            let mut source = self.source.lock();
            source.attempt += 1;
            source.attempt
        };
        Body::new(Attempt {
            source: Arc::clone(&self.source),
            number,
            sent: 0,
        })
    }

    /// An equal body for a hedged copy, if all of this one has been read and kept.
    pub(super) fn copy(&self) -> Option<Self> {
        let source = self.source.lock();
        let kept = (source.kept.clone()).filter(|_| source.rest.is_end_stream())?;
        let copy = Self::new(Body::empty(), true);
        copy.source.lock().kept = Some(kept);
        Some(copy)
    }

    /// Whether all that was read can be sent once more.
    pub(super) fn can_be_sent_again(&self) -> bool {
        let source = self.source.lock();
        !source.touched || source.kept.is_some()
    }
}

impl Source {
    /// Keeps a piece that was read. Answers how much is kept.
    fn keep(&mut self, data: &Bytes) -> usize {
        self.touched = true;
        self.bytes = self.bytes.saturating_add(data.len());
        if self.bytes > MOST_KEPT {
            self.kept = None;
        }
        match &mut self.kept {
            Some(kept) => {
                kept.push(data.clone());
                kept.len()
            }
            None => 0,
        }
    }

    fn kept(&self, place: usize) -> Option<&Bytes> {
        self.kept.as_ref()?.get(place)
    }
}

impl HttpBody for Attempt {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let source = Arc::clone(&self.source);
        let mut source = source.lock();
        if source.attempt != self.number {
            return Poll::Ready(None);
        }
        if let Some(data) = source.kept(self.sent) {
            self.sent += 1;
            return Poll::Ready(Some(Ok(Frame::data(data.clone()))));
        }
        let frame = ready!(Pin::new(&mut source.rest).poll_frame(context));
        match frame
            .as_ref()
            .map(|frame| frame.as_ref().ok().and_then(Frame::data_ref))
        {
            Some(Some(data)) => self.sent = source.keep(data),
            // An error, or trailers, which calls do not have: not to be had twice.
            Some(None) => (source.touched, source.kept) = (true, None),
            None => source.rest = Body::empty(),
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        let source = self.source.lock();
        source.kept(self.sent).is_none() && source.rest.is_end_stream()
    }
}

/// An answer at whose end the status is: then the pick is reported. Dropped before, the call was
/// cancelled.
pub(super) struct Reported {
    answer: Body,
    picked: Option<Picked>,
    latency: Duration,
    /// The end of the policy's `timeout`.
    end: Option<Pin<Box<Sleep>>>,
}

impl Reported {
    pub(super) fn new(
        answer: Body,
        picked: Picked,
        latency: Duration,
        end: Option<Instant>,
    ) -> Self {
        Self {
            answer,
            picked: Some(picked),
            latency,
            end: end.map(|end| Box::pin(sleep_until(end))),
        }
    }

    fn finish(&mut self, verdict: Verdict) {
        self.end = None;
        if let Some(picked) = self.picked.take() {
            picked.finish(verdict, Some(self.latency));
        }
    }
}

impl Drop for Reported {
    /// The instance has responded, so the time for which the caller read the stream must not count as a wait.
    fn drop(&mut self) {
        if let Some(picked) = self.picked.take() {
            picked.finish(Outcome::Cancelled.into(), Some(Duration::ZERO));
        }
    }
}

impl HttpBody for Reported {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.answer).poll_frame(context) else {
            let Some(end) = &mut self.end else {
                return Poll::Pending;
            };
            ready!(end.as_mut().poll(context));
            self.finish(Outcome::Timeout.into());
            self.answer = Body::empty();
            let status =
                Status::deadline_exceeded("the response did not end within the policy's timeout");
            return Poll::Ready(Some(Err(status)));
        };
        match &frame {
            Some(Ok(frame)) => {
                if let Some((verdict, _)) = frame.trailers_ref().and_then(status_in) {
                    self.finish(verdict);
                }
            }
            Some(Err(error)) => self.finish(outcome_of(error).into()),
            // No status: the instance broke off.
            None => self.finish(Outcome::Fail.into()),
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.answer.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.answer.size_hint()
    }
}
