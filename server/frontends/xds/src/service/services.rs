//! The services of one stream: the feeds that it follows as far as its user may, and the policies that it confirms.

use super::memory::Account;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures::stream::{self, AbortHandle, BoxStream, SelectAll, StreamExt as _};
use quorate_auth::ServiceRight::Discover;
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{from_error, server_stopped};
use quorate_server_service::{Consumer, Holder, Permitted};
use quorate_types::{Error, ErrorCode, ServiceKey};
use quorate_xds::stream::{Stream, Supply};
use quorate_xds::{Kind, Profile, name};
use tokio_stream::wrappers::WatchStream;
use tonic::Status;

use super::XdsService;
use super::ads::Event;
use super::feed::Feed;
use super::state::{SharedTranslation, State};

/// The characters of a client's error message that the census of a policy shows.
const MAX_CENSUS_ERROR: usize = 256;

pub(super) struct Services {
    server: XdsService,
    user: Permitted,
    pub(super) profile: Profile,
    pub(super) account: Account,
    consumer: Consumer,
    followed: HashMap<ServiceKey, Followed>,
    /// The services whose newest policy the client has yet to acknowledge.
    unconfirmed: HashSet<ServiceKey>,
    /// Only the sources that have news are polled.
    pub(super) events: SelectAll<BoxStream<'static, Event>>,
}

struct Followed {
    feed: Arc<Feed>,
    /// Whether the stream calls the service, and whether it provides it.
    roles: (bool, bool),
    /// The service's state that the stream's resources were last made from.
    state: Option<Arc<State>>,
    translation: Option<SharedTranslation>,
    events: AbortHandle,
}

impl Drop for Followed {
    fn drop(&mut self) {
        self.events.abort();
    }
}

impl Services {
    pub(super) fn new(
        server: XdsService,
        user: Permitted,
        profile: Profile,
        consumer: Consumer,
        holder: Holder,
    ) -> Self {
        let pool = server.shared.memory.clone();
        Self {
            account: Account { pool, holder },
            server,
            user,
            profile,
            consumer,
            followed: HashMap::new(),
            unconfirmed: HashSet::new(),
            events: SelectAll::new(),
        }
    }

    /// Fails if the user was deleted or has a new password, or is anonymous and authentication is now enabled.
    pub(super) fn check_credentials(&self) -> Result<(), Error> {
        self.user.check_credentials()
    }

    /// # Errors
    /// The stream's credentials are no longer valid.
    pub(super) fn may_discover(&self, service: &ServiceKey) -> Result<bool, Error> {
        match self.user.require(service, Discover) {
            Err(error) if error.code() == ErrorCode::PermissionDenied => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    /// Follows a service while the stream calls or provides it, and returns the resources for a stream that calls it.
    pub(super) async fn refresh(
        &mut self,
        service: &ServiceKey,
        roles: (bool, bool),
    ) -> Result<Supply, Status> {
        if roles == (false, false) || !self.may_discover(service).map_err(from_error)? {
            self.followed.remove(service);
            self.unconfirmed.remove(service);
            self.consumer.set_roles(service, false, false);
            return Ok(Supply::Denied);
        }
        let followed = match self.followed.get_mut(service) {
            Some(followed) => followed,
            None => {
                let followed = self.follow(service).map_err(from_error)?;
                self.followed.entry(service.clone()).or_insert(followed)
            }
        };
        if std::mem::replace(&mut followed.roles, roles) != roles {
            self.consumer.set_roles(service, roles.0, roles.1);
        }
        let Some(state) = followed.feed.state() else {
            return Ok(Supply::Pending);
        };
        let previous = followed.state.replace(state.clone());
        if previous.is_none_or(|old| old.policy.changed_at_ms != state.policy.changed_at_ms) {
            self.unconfirmed.insert(service.clone());
        }
        if !roles.0 {
            return Ok(Supply::Pending);
        }
        let (shared, translated) = state.translate(&self.profile, &self.account).await?;
        followed.translation = Some(shared);
        Ok(Supply::Ready(translated))
    }

    /// The state that [`refresh`](Self::refresh) saw last.
    pub(super) fn state(&self, service: &ServiceKey) -> Option<&Arc<State>> {
        self.followed.get(service)?.state.as_ref()
    }

    /// Reports the policies that the client has acknowledged, and those that it has rejected.
    pub(super) fn confirm(&mut self, stream: &Stream) {
        if self.unconfirmed.is_empty() || !stream.is_settled() {
            return;
        }
        // A resource of no service, such as a proxy's listener, counts against all. No policy affects a secret.
        let rejected = stream.rejected().filter(|(kind, ..)| *kind != Kind::Secret);
        let rejected: HashMap<_, _> = rejected
            .map(|(_, name, why)| (name::service_of(name).ok(), why))
            .collect();
        self.unconfirmed.retain(|service| {
            let error = rejected.get(&Some(service.clone())).or(rejected.get(&None));
            let error = error.map(|why| printable(why, MAX_CENSUS_ERROR));
            if let Some(state) = self
                .followed
                .get(service)
                .and_then(|one| one.state.as_ref())
            {
                self.consumer
                    .confirm(service, &state.policy, error.as_deref());
            }
            error.is_some()
        });
    }

    fn follow(&mut self, service: &ServiceKey) -> Result<Followed, Error> {
        let open = || Feed::open(&self.user, service);
        let feed = self
            .server
            .shared
            .feeds
            .get_or_make(service.clone(), open)?;
        // Before the state is read, so that no change is missed.
        let mut states = feed.states.clone();
        states.mark_unchanged();
        let service = service.clone();
        let changes =
            WatchStream::from_changes(states).map(move |_| Event::Service(service.clone()));
        let end = stream::once(async { Event::End(server_stopped().into()) });
        let (changes, events) = stream::abortable(changes.chain(end));
        self.events.push(changes.boxed());
        Ok(Followed {
            feed,
            roles: (false, false),
            state: None,
            translation: None,
            events,
        })
    }
}
