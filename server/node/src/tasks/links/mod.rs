//! Runs this member's part of each import in the catalog. `stream` has the connection to one member of a home cluster.
//!
//! The imports have a thread of their own, because the first transfer of a large region takes seconds of CPU time.

mod stream;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::export_update::Body;
use quorate_registry::{Import, Registry, SourceId};
use quorate_server_base::address;
use quorate_server_base::links::state::LinkState;
use quorate_server_base::links::token::MAX_ADDRESSES;
use quorate_server_catalog::{Catalog, links};
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use self::stream::Event;
pub use self::stream::check_token;

const TICK: Duration = Duration::from_millis(250);
const AUDIT_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until this future is dropped.
pub async fn import(mut catalog: watch::Receiver<Catalog>, registry: Registry) {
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
                runtime.block_on(stop.run_until_cancelled(supervise(catalog, registry)));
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

/// Has one task for each import, and starts it again when its document changes.
async fn supervise(mut catalog: watch::Receiver<Catalog>, registry: Registry) {
    let mut tasks = Vec::<(v1::LinkImport, AbortOnDropHandle<()>)>::new();
    let mut audits = interval(AUDIT_INTERVAL);
    audits.set_missed_tick_behavior(MissedTickBehavior::Delay);
    catalog.mark_changed();
    loop {
        tokio::select! {
            biased;
            Ok(()) = catalog.changed() => {
                let current = catalog.borrow().clone();
                let wanted = links::imports(&current);

                for (_, task) in Vec::from_iter(tasks.extract_if(.., |(it, _)| !wanted.contains(it))) {
                    task.abort();
                    drop(task.await);
                }
                for one in wanted {
                    if tasks.iter().all(|(running, _)| *running != one) {
                        let task = tokio::spawn(follow(one.clone(), registry.clone()));
                        tasks.push((one, AbortOnDropHandle::new(task)));
                    }
                }
            }
            _ = audits.tick() => registry.audit_copies(),
        }
    }
}

/// One import, with a task for each address of its home cluster.
struct Link {
    document: v1::LinkImport,
    import: Import,
    /// The addresses that the home cluster has named last.
    learned: Vec<String>,
    tasks: BTreeMap<String, AbortOnDropHandle<()>>,
    /// The open streams, with their addresses.
    streams: BTreeMap<SourceId, (String, mpsc::Sender<v1::ExportRequest>)>,
    events: mpsc::Sender<Event>,
}

async fn follow(document: v1::LinkImport, registry: Registry) {
    let region = document.token.clone().unwrap_or_default().home_region;
    // Short, so that flow control slows the home cluster down while this thread is busy.
    let (sender, mut events) = mpsc::channel(4);
    let mut link = Link {
        import: registry.import(&region, Duration::from_millis(document.keep_ms)),
        document,
        learned: Vec::new(),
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
                link.tick();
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
            Event::Response(id, response) => {
                for update in &response.updates {
                    if let Some(Body::Heartbeat(heartbeat)) = &update.body {
                        self.learned = heartbeat
                            .addresses
                            .iter()
                            .take(MAX_ADDRESSES)
                            .cloned()
                            .collect();
                    }
                }
                self.import.take(id, response);
            }
            Event::Failed(id, error) => {
                self.streams.remove(&id);
                self.import.failed(id, error);
            }
        }
    }

    fn tick(&mut self) {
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
            .filter(|_| self.import.state().slots > 0);
        let mut wanted: Vec<&String> = Vec::new();
        if let Some(token) = token {
            let learned = self.learned.iter().filter(|_| !token.has_fixed_addresses);
            for address in token.addresses.iter().chain(learned) {
                if !wanted.iter().any(|other| address::same(other, address)) {
                    wanted.push(address);
                }
            }
        }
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
                let task =
                    stream::keep_open(address.clone(), self.document.clone(), self.events.clone());
                AbortOnDropHandle::new(tokio::spawn(task))
            });
        }
    }
}
