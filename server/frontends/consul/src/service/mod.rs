//! The operations of Consul's catalog, health and agent API. The whole cluster acts as one Consul agent.
//!
//! A registration is a persistent instance, because Consul's clients never register again by themselves. The status of
//! its check is in the available plane: a probe's verdict, or a lease that each heartbeat renews.
//!
//! - `registration`: a definition, and the instance that it stands for; `directory`: finds one by its ID;
//! - `agent`: registers, deregisters and takes heartbeats; `commit`: stores a change, or holds it without a quorum;
//! - `edit`: the kinds of change; `journal`: the held changes on disk;
//! - `publish`: updates the live instance; `probe_target`: which address a user may have probed; `upkeep`: the background loop;
//! - `view`: one service as Consul's clients see it; `overview`: all of a namespace; `reader`: blocking queries.

mod agent;
mod commit;
mod directory;
mod edit;
mod journal;
mod overview;
mod probe_target;
mod publish;
mod reader;
mod registration;
mod upkeep;
mod view;

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use quorate_server_base::failure::Failure;
use quorate_server_base::service_error::to_error;
use quorate_server_base::turns::Turns;
use quorate_server_service::{Caller, Service, Trusted};
use quorate_types::{Error, ErrorCode};

use self::directory::Directory;
pub(crate) use self::directory::Name;
use self::journal::Journal;
use self::overview::Overviews;
pub(crate) use self::reader::Subject;
pub(crate) use self::registration::Registration;
pub(crate) use self::upkeep::PENDING;
pub(crate) use self::view::{Entry, ServiceView};

/// Consul's operations; cheap to clone.
#[derive(Clone)]
pub(crate) struct ConsulService {
    service: Service,
    state: Arc<State>,
}

struct State {
    /// For the index and the overviews, which all users share, and for the background loop.
    server: Trusted,
    directory: Mutex<Directory>,
    journal: Journal,
    overviews: Overviews,
    /// Only the first change of each holder waits for `turn`, so that holders alternate.
    holders: Turns,
    /// Orders the changes of the catalog, the journal and the live instances that are made here.
    turn: tokio::sync::Mutex<()>,
}

impl ConsulService {
    /// Resumes the changes that are saved in `pending`. Also returns whether there are any, and the background task,
    /// which stores them and runs until it is dropped.
    pub(crate) fn open(
        service: Service,
        server: Trusted,
        pending: PathBuf,
    ) -> Result<(Self, bool, impl Future<Output = ()>), Failure> {
        let (journal, changes) = Journal::open(pending, &server)?;
        let state = Arc::new(State {
            server,
            directory: Mutex::default(),
            journal,
            overviews: Overviews::default(),
            holders: Turns::default(),
            turn: tokio::sync::Mutex::default(),
        });
        let has_changes = !changes.is_empty();
        for change in changes {
            state.directory().hold(change);
        }
        let task = upkeep::run(Arc::clone(&state));
        Ok((Self { service, state }, has_changes, task))
    }

    /// Returns a known caller. `login` is a user name and a password.
    pub(crate) async fn identify(
        &self,
        caller: &Caller,
        login: Option<(String, String)>,
    ) -> Result<Caller, Error> {
        let known = self.service.identify(caller, login).await;
        known.map_err(|status| match status.code() {
            ErrorCode::Unavailable | ErrorCode::ResourceExhausted => to_error(&status),
            _ => Error::new(
                ErrorCode::Unauthenticated,
                "the credentials are missing or wrong; set the Consul token to USER:PASSWORD",
            ),
        })
    }

    /// Needs no user, as in Consul.
    pub(crate) fn has_leader(&self) -> bool {
        self.state.server.has_leader()
    }
}

impl State {
    /// The directory, up to date with this member's catalog.
    fn directory(&self) -> MutexGuard<'_, Directory> {
        let mut directory = self.directory.lock();
        directory.follow(self.server.catalog());
        directory
    }
}
