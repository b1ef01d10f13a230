//! Reads a document's earlier versions, newest first, for a program that rejects the current one at its start.

use std::sync::Arc;

use quorate_proto::v1::configs_client::ConfigsClient;
use quorate_proto::v1::{ConfigUpdate, ReadConfigRequest};

use super::document::{Document, form_of};
use super::subscriber::Subscriber;
use crate::driver::call::{MAX_ANSWER, Repeat, timed};
use crate::driver::connection::Connection;

#[derive(Default)]
pub(super) struct Earlier {
    /// It starts at 0, because the rejected version may be one in release.
    changes_back: u32,
    /// The index of the latest response. A server without a history, such as a disconnected edge node, repeats it.
    index: Option<u64>,
}

impl Earlier {
    /// The next version whose index is not `rejected`. `None` if no server has or gives one.
    pub(super) async fn next(
        &mut self,
        Subscriber { client, shared, .. }: &Subscriber,
        document: &Document,
        rejected: Option<u64>,
    ) -> Option<ConfigUpdate> {
        loop {
            let request = ReadConfigRequest {
                document: Some((&document.key).into()),
                profiles: document.profiles.clone(),
                form: form_of(&shared.state.lock()).into(),
                changes_back: self.changes_back,
                ..ReadConfigRequest::default()
            };
            let attempt = |connection: Arc<Connection>, time| {
                let configs = ConfigsClient::new(connection.channel());
                let mut configs = configs.max_decoding_message_size(MAX_ANSWER);
                let request = timed(request.clone(), time);
                async move { configs.read_config(request).await }
            };
            let call = (client.inner.calls).call(shared.operation(), Repeat::Safe, attempt);
            let update = call.await.ok()?.update?;
            self.changes_back += 1;
            if self.index.replace(update.index) == Some(update.index) {
                return None;
            }
            if self.index != rejected {
                return Some(update);
            }
        }
    }
}
