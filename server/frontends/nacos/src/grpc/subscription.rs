//! The lists that one subscriber of a service is sent.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use quorate_server_service::{Consumer, Feed, Permitted, list_clients};
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::connection::{Clock, Connection, Pushes};
use super::payload::{Members, Payload};
use crate::Api;
use crate::lists::{List, Selection};

/// How often an incomplete view is read again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The list is pushed once more after this time. Java's client ignores the response when it subscribes again after a
/// reconnection, and otherwise stores it even if a newer push has overtaken it.
const REPEAT_AFTER: Duration = Duration::from_millis(500);

pub(super) struct Subscription {
    api: Arc<Api>,
    user: Permitted,
    key: ServiceKey,
    selection: Selection,
    feed: Feed,
    settings_changes: watch::Receiver<()>,
    clock: Arc<Clock>,
    consumer: Arc<Mutex<Option<Consumer>>>,
    ignores_empty_lists: bool,
    repeat_at: Option<Instant>,
    /// `None` while the view is incomplete.
    sent: Option<Arc<List>>,
    /// The latest list in which the subscriber had instances.
    last_known: Arc<List>,
}

impl Subscription {
    pub(super) fn new(
        api: &Arc<Api>,
        connection: &Connection,
        (user, source): (Permitted, Option<std::net::IpAddr>),
        key: ServiceKey,
        selection: Selection,
    ) -> Result<Self, Error> {
        let feed = user.feed(&key, false)?;
        let consumer = || {
            let caller = connection
                .application
                .as_ref()
                .and_then(|name| ServiceKey::new(key.namespace(), name).ok());
            user.consumer(&connection.name, source, caller, &list_clients::GAPS)
        };
        connection.consumer.lock().get_or_insert_with(consumer);
        Ok(Self {
            api: Arc::clone(api),
            clock: Arc::clone(&connection.clock),
            consumer: Arc::clone(&connection.consumer),
            ignores_empty_lists: !connection.is_java,
            settings_changes: api.settings_changes.subscribe(),
            sent: None,
            repeat_at: Some(Instant::now() + REPEAT_AFTER),
            last_known: Arc::default(),
            user,
            key,
            selection,
            feed,
        })
    }

    /// The `ServiceInfo`, unless the subscriber has it.
    pub(super) async fn news(&mut self) -> Result<Option<String>, Error> {
        let (before, policy) = (self.sent.take(), self.feed.policy());
        let list = self.api.list(&self.user, &self.selection.name).await?;
        if let Some(consumer) = &mut *self.consumer.lock() {
            // Again each time: a subscription that this one has replaced leaves when it is dropped.
            consumer.set_roles(&self.key, true, false);
            consumer.confirm(&self.key, &policy, None);
        }
        let selection = &self.selection;
        let is_protected = selection.is_protected(&list);
        let is_same = |before: Arc<List>| {
            Arc::ptr_eq(&before, &list)
                || selection.is_protected(&before) == is_protected
                    && selection
                        .of(&before)
                        .map(|(_, json)| json)
                        .eq(selection.of(&list).map(|(_, json)| json))
        };
        self.sent = Some(Arc::clone(&list));
        if before.is_some_and(is_same) {
            return Ok(None);
        }
        let hosts = if selection.of(&list).next().is_some() || !self.ignores_empty_lists {
            self.last_known = list;
            selection.hosts(&self.last_known)
        } else {
            // Otherwise the client would keep calling them.
            selection.hosts_with_health(&self.last_known, false)
        };
        Ok(Some(selection.service_info(
            &selection.name.name,
            &hosts,
            is_protected,
            self.clock.next(),
        )))
    }

    /// An error, such as the loss of a right, ends the connection. The client learns the reason when it subscribes again.
    pub(super) fn into_pushes(self) -> Pushes {
        stream::try_unfold(Box::new(self), |mut this| async {
            Ok(Some((this.next().await?, this)))
        })
        .boxed()
    }

    async fn next(&mut self) -> Result<Payload, Error> {
        loop {
            if self.sent.is_none() {
                tokio::time::sleep(RETRY_INTERVAL).await;
            } else if let Some(at) = self.repeat_at {
                match Box::pin(timeout_at(at, self.feed.next())).await {
                    Ok(event) => drop(event?),
                    Err(_) => (self.sent, self.repeat_at) = (None, None),
                }
            } else {
                tokio::select! {
                    event = self.feed.next() => drop(event?),
                    Ok(()) = self.settings_changes.changed() => {}
                }
            }
            match Box::pin(self.news()).await {
                Ok(Some(info)) => {
                    return Ok(Members::default()
                        .with_json("serviceInfo", &info)
                        .into_push("NotifySubscriberRequest"));
                }
                Err(error) if error.code() != ErrorCode::Unavailable => return Err(error),
                _ => {}
            }
        }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        if let Some(consumer) = &mut *self.consumer.lock() {
            consumer.set_roles(&self.key, false, false);
        }
    }
}
