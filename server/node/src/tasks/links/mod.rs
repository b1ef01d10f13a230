//! Runs this member's part of each import in the catalog. `stream` has the connection to one member of a home cluster,
//! and `home` the rules for following that cluster.
//!
//! The imports have a thread of their own, because the first transfer of a large region takes seconds of CPU time.

mod home;
mod stream;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_auth::Actor;
use quorate_proto::v1;
use quorate_registry::{Import, SourceId};
use quorate_server_base::links::state::LinkState;
use quorate_server_catalog::links;
use quorate_store::Catalog;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use self::stream::Event;
pub use self::stream::check_token;
use crate::member::Member;

const TICK: Duration = Duration::from_millis(250);
const AUDIT_INTERVAL: Duration = Duration::from_secs(2);
const STORE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until this future is dropped.
pub async fn import(member: Member) {
    let (mut catalog, server) = (member.store().catalog(), Handle::current());
    // Most clusters never need the thread.
    if catalog
        .wait_for(|it| links::region(it).is_some())
        .await
        .is_err()
    {
        return;
    }
    let stop = CancellationToken::new();
    let _stop = stop.clone().drop_guard();
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        match runtime {
            Ok(runtime) => {
                runtime.block_on(stop.run_until_cancelled(supervise(member, server)));
            }
            Err(error) => tracing::error!(%error, "cannot start the links; restart this member"),
        }
    };
    if let Err(error) = std::thread::Builder::new()
        .name("links".to_owned())
        .spawn(run)
    {
        tracing::error!(%error, "cannot start the links; restart this member");
    }
    std::future::pending().await
}

/// The tasks of one import.
struct Running {
    document: v1::LinkImport,
    home: watch::Sender<v1::LinkHome>,
    following: AbortOnDropHandle<()>,
    _storing: AbortOnDropHandle<()>,
}

impl Running {
    fn start(document: v1::LinkImport, member: &Member, server: &Handle) -> Self {
        let (home, learned) = watch::channel(document.home.clone().unwrap_or_default());
        let following = follow(member.clone(), document.clone(), home.clone());
        // Other writers wait for its turn, so it must not wait for a transfer on this thread.
        let storing = server.spawn(store_home(member.clone(), document.clone(), learned));
        Self {
            document,
            home,
            following: AbortOnDropHandle::new(tokio::spawn(following)),
            _storing: AbortOnDropHandle::new(storing),
        }
    }

    /// Takes over what the leader has stored, since this member may have no stream to learn it from.
    fn update(&mut self, stored: Option<v1::LinkHome>) {
        if let Some(stored) = stored.filter(|it| Some(it) != self.document.home.as_ref()) {
            self.home.send_replace(stored.clone());
            self.document.home = Some(stored);
        }
    }
}

/// While this member leads, stores what it has learned, for the next start of any member.
async fn store_home(
    member: Member,
    import: v1::LinkImport,
    learned: watch::Receiver<v1::LinkHome>,
) {
    let change = |catalog: &Catalog| links::set_home(catalog, &import, &learned.borrow());
    loop {
        sleep(STORE_INTERVAL).await;
        if member.node().is_leader() && change(&member.catalog()).is_some() {
            // The next round repeats a write that has failed.
            let stored = member.amend_in_turn(Actor::Server, |catalog| Ok(change(catalog)));
            drop(stored.await);
        }
    }
}

/// Runs each import, and starts it again when an operator changes it.
async fn supervise(member: Member, server: Handle) {
    let (mut catalog, mut tasks) = (member.store().catalog(), Vec::<Running>::new());
    let audits = audit(member.clone(), server.clone());
    let _audits = AbortOnDropHandle::new(tokio::spawn(audits));
    catalog.mark_changed();
    while catalog.changed().await.is_ok() {
        let current = catalog.borrow().clone();
        let wanted = links::imports(&current);
        let is_wanted = |it: &Running| {
            wanted
                .iter()
                .any(|one| links::has_same_settings(one, &it.document))
        };
        for task in Vec::from_iter(tasks.extract_if(.., |it| !is_wanted(it))) {
            task.following.abort();
            drop(task.following.await);
        }
        for one in wanted {
            match tasks
                .iter_mut()
                .find(|it| links::has_same_settings(&one, &it.document))
            {
                Some(task) => task.update(one.home),
                None => tasks.push(Running::start(one, &member, &server)),
            }
        }
    }
}

/// Finds the copies that other nodes have changed, and removes those of regions that are no longer linked.
async fn audit(member: Member, server: Handle) {
    let registry = member.registry();
    let is_unlinked =
        |region: &String| !links::imported_regions(&member.catalog()).contains(region);
    loop {
        for region in registry.audit_copies().into_iter().filter(is_unlinked) {
            // A member that lags, as a new one does, gets the copies before the entry that adds their link.
            let member = member.clone();
            let barrier = server.spawn(async move { member.read_barrier().await });
            if !matches!(barrier.await, Ok(Ok(()))) {
                tracing::info!(
                    region,
                    "keeping the copies of an unknown link until there is a quorum"
                );
            } else if is_unlinked(&region) {
                registry.remove_unlinked(&region);
            }
        }
        sleep(AUDIT_INTERVAL).await;
    }
}

/// One import, with a task for each address of its home cluster.
struct Link {
    document: v1::LinkImport,
    import: Import,
    /// The streams keep it current.
    home: watch::Sender<v1::LinkHome>,
    liveness: Arc<Mutex<home::Liveness>>,
    tasks: BTreeMap<String, AbortOnDropHandle<()>>,
    /// The open streams, with their addresses.
    streams: BTreeMap<SourceId, (String, mpsc::Sender<v1::ExportRequest>)>,
    events: mpsc::Sender<Event>,
}

async fn follow(member: Member, document: v1::LinkImport, home: watch::Sender<v1::LinkHome>) {
    let region = document.token.clone().unwrap_or_default().home_region;
    // Short, so that flow control slows the home cluster down while this thread is busy.
    let (sender, mut events) = mpsc::channel(4);
    let keep = Duration::from_millis(document.keep_ms);
    let mut link = Link {
        import: member.registry().import(&region, keep),
        document,
        home,
        liveness: Arc::new(Mutex::new(home::Liveness::new(Instant::now()))),
        tasks: BTreeMap::new(),
        streams: BTreeMap::new(),
        events: sender,
    };
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut logged = LinkState::Syncing;
    loop {
        tokio::select! {
            biased;
            _ = ticks.tick() => {
                link.tick(member.node().is_leader());
                let state = link.import.state();
                match LinkState::of(state) {
                    now if now == logged || now == LinkState::Syncing => continue,
                    LinkState::Down => tracing::warn!(region, error = state.error, "a link is down; its copies are stale"),
                    _ => tracing::info!(region, copies = state.copies, "a link is up"),
                }
                logged = LinkState::of(state);
            }
            Some(event) = events.recv() => link.take(event),
        }
        // The streams' tasks and other imports share this thread.
        tokio::task::yield_now().await;
    }
}

impl Link {
    fn take(&mut self, event: Event) {
        match event {
            Event::Opened(id, address, requests) if self.tasks.contains_key(&address) => {
                self.streams.insert(id, (address, requests));
                self.import.connected(id);
            }
            Event::Opened(..) => {}
            Event::Response(id, response) => self.import.take(id, response),
            Event::Failed(id, error) => {
                self.streams.remove(&id);
                self.import.failed(id, error);
            }
        }
    }

    /// The leader stores what is learned, so it connects even if it has no slots.
    fn tick(&mut self, is_leader: bool) {
        for (id, request) in self.import.tick() {
            let stream = self.streams.get(&id);
            // Without its sender the stream ends, and its task opens another.
            if stream.is_none_or(|(_, requests)| requests.try_send(request).is_err()) {
                self.take(Event::Failed(id, "a member takes no requests".to_owned()));
            }
        }
        let token = self
            .document
            .token
            .as_ref()
            .filter(|_| self.import.state().slots > 0 || is_leader);
        let known = self.home.borrow().clone();
        let wanted = token.map_or_else(Vec::new, |token| home::addresses(token, &known));
        self.tasks.retain(|address, _| wanted.contains(&address));
        self.streams.retain(|id, (address, _)| {
            let stays = wanted.contains(&&*address);
            if !stays {
                self.import
                    .failed(*id, "a member has left the home cluster".to_owned());
            }
            stays
        });
        for address in wanted {
            self.tasks.entry(address.clone()).or_insert_with(|| {
                let task = stream::keep_open(
                    address.clone(),
                    self.document.clone(),
                    self.home.clone(),
                    Arc::clone(&self.liveness),
                    self.events.clone(),
                );
                AbortOnDropHandle::new(tokio::spawn(task))
            });
        }
    }
}
