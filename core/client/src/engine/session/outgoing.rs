//! Builds the session's next message from what its parts have to send.

use std::time::Instant;

use prost::Message;
use quorate_proto::v1::{self, session_command::Body};

use super::connection::Phase;
use super::{Request, Session};

/// The maximum number of commands in one message, and its approximate size limit: well below a proxy's limit for the
/// whole stream.
const BATCH: usize = 512;
const BATCH_BYTES: usize = 256 * 1024;

impl Session {
    /// The next message to send, if any. Call it when the stream has room.
    pub(crate) fn next_message(&mut self, now: Instant) -> Option<v1::SessionRequest> {
        if std::mem::take(&mut self.open_unsent) {
            let open = v1::SessionOpen {
                client_id: self.settings.client_id.clone(),
                resume_token: self.resume_token.clone(),
                client_name: self.settings.client_name.clone(),
                identity: Some(self.governance.introduce()),
                governance: self.settings.obeys_policies,
                for_sidecar: self.settings.is_for_sidecar,
                policy_level: quorate_policy::LEVEL,
            };
            let commands = vec![unacknowledged(Body::Open(open))];
            return Some(v1::SessionRequest { commands });
        }
        let Phase::Live(live) = &mut self.phase else {
            return None;
        };
        live.observe(now);
        let heartbeat_wanted = live.heartbeat_wanted();
        let mut commands = Vec::new();
        if let Some(closing) = &mut self.closing {
            if !std::mem::replace(&mut closing.said, true) {
                commands.extend(self.governance.take_report().map(unacknowledged));
                commands.push(self.request(now, Request::Close, Body::Close(v1::SessionClose {})));
            }
        } else {
            let mut bytes = 0;
            while commands.len() < BATCH
                && bytes < BATCH_BYTES
                && let Some(command) = self.next_command(now)
            {
                bytes += command.encoded_len();
                commands.push(command);
            }
        }
        // Only a message that the server responds to can stand in for a heartbeat.
        let has_request = commands.iter().any(|command| command.request_id != 0);
        if heartbeat_wanted && !has_request {
            self.counts.heartbeats += 1;
            commands.push(unacknowledged(Body::Heartbeat(v1::SessionHeartbeat {})));
        }
        if (heartbeat_wanted || has_request)
            && let Phase::Live(live) = &mut self.phase
        {
            live.sent(now, &mut self.random);
        }
        (!commands.is_empty()).then_some(v1::SessionRequest { commands })
    }

    fn next_command(&mut self, now: Instant) -> Option<v1::SessionCommand> {
        let majority = self.settings.majority;
        Some(if let Some(body) = self.governance.next_identity() {
            unacknowledged(body)
        } else if let Some((name, version, body)) = self.registrations.next_to_send(majority) {
            self.request(now, Request::Registration(name, version), body)
        } else if let Some(service) = self.subscriptions.next_ended() {
            let service = Some((&service).into());
            unacknowledged(Body::Unsubscribe(v1::SessionUnsubscribe { service }))
        } else if let Some((service, mut body)) = self.subscriptions.next_to_send(now) {
            body.selector = self.settings.selector(&service).1;
            self.request(now, Request::Subscription(service), Body::Subscribe(body))
        } else if let Some(service) = self.governance.next_watch() {
            let body = v1::SessionWatchPolicy {
                service: Some((&service).into()),
            };
            self.request(now, Request::PolicyWatch(service), Body::WatchPolicy(body))
        } else {
            unacknowledged(self.governance.next_notice()?)
        })
    }

    fn request(&mut self, now: Instant, request: Request, body: Body) -> v1::SessionCommand {
        self.last_request += 1;
        self.requests.insert(self.last_request, request);
        self.answers_due
            .set(self.last_request, now + self.settings.request_timeout);
        v1::SessionCommand {
            request_id: self.last_request,
            body: Some(body),
        }
    }
}

fn unacknowledged(body: Body) -> v1::SessionCommand {
    v1::SessionCommand {
        request_id: 0,
        body: Some(body),
    }
}
