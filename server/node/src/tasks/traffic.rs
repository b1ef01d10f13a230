//! Drives traffic monitoring: each tick sends the nodes their batches and passes the shares on to the sessions, and each
//! report interval reviews the outliers of the services whose primary this node is.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use quorate_policy::Policy;
use quorate_proto::v1::session_event::Body as Event;
use quorate_proto::v1::{DiscoverRequest, TrafficBatch, TrafficFetch, TrafficSubscribers};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_registry::Registry;
use quorate_server_base::clock::steady_ms;
use quorate_traffic::{NodeState, Replica, traffic_name};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::member::traffic::Traffic;

/// How long a node may take to respond to a batch, or with a page of history.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long fetching history from a node that does not respond is repeated.
const FETCH_RETRIES_FOR: Duration = Duration::from_secs(60);
/// Batches that wait for one node. Further ones are dropped, which that node notices.
const QUEUED_BATCHES: usize = 16;
/// Between two batches for newcomers. Processes that start together each lower the shares of the others.
const NEWCOMER_PAUSE: Duration = Duration::from_millis(50);

/// The queue of outgoing batches for each node.
type Queues = HashMap<u64, mpsc::Sender<TrafficBatch>>;

/// Runs until its future is dropped.
pub async fn exchange(traffic: Traffic) {
    let (mut queues, mut senders) = (Queues::new(), JoinSet::new());
    let mut last_interval = 0;
    loop {
        tokio::select! {
            () = sleep(traffic.timing().until_tick(steady_ms())) => {}
            () = hurry_newcomers(&traffic, &queues) => {}
        }
        let interval = steady_ms() / traffic.interval().as_millis() as u64;
        let begins_interval = std::mem::replace(&mut last_interval, interval) != interval;
        if begins_interval {
            review(&traffic).await;
        }

        let batches = traffic.blocking(move |traffic| {
            let local = traffic.registry();
            traffic.announce(begins_interval);
            let (nodes, has_sessions) = traffic.update_slots();
            let subscribers = begins_interval.then(|| all_subscribers(traffic));
            let state = NodeState {
                has_sessions,
                subscribers: subscribers.unwrap_or_default(),
                ejections: traffic.with_replica(|replica| replica.decided(|key| local.leads(key))),
                slowdown: local.slowdown(),
            };
            let replicas = |slot| local.replicas(slot);
            let batches = traffic
                .collector()
                .flush(steady_ms(), state, &nodes, replicas);
            (nodes, batches)
        });
        let (nodes, batches) = batches.await.unwrap_or_default();
        queues.retain(|node, _| nodes.contains(node));
        while senders.try_join_next().is_some() {}
        for node in nodes {
            queues.entry(node).or_insert_with(|| {
                let (queue, batches) = mpsc::channel(QUEUED_BATCHES);
                senders.spawn(send(traffic.clone(), node, batches));
                queue
            });
        }
        for (node, batch) in batches {
            if queues
                .get(&node)
                .is_some_and(|queue| queue.try_send(batch).is_err())
            {
                traffic.collector().failed(node);
            }
        }
    }
}

/// Sends the demands of processes that have just begun to enforce a fleet limit, until its future is dropped.
async fn hurry_newcomers(traffic: &Traffic, queues: &Queues) {
    loop {
        traffic.newcomers().await;

        let batches = traffic.blocking(move |traffic| {
            let replicas = |slot| traffic.registry().replicas(slot);
            traffic.collector().newcomers(steady_ms(), replicas)
        });
        for (node, batch) in batches.await.unwrap_or_default() {
            // They must not displace statistics at a slow node.
            let queue = queues.get(&node);
            if let Some(queue) = queue.filter(|queue| queue.capacity() == QUEUED_BATCHES) {
                drop(queue.try_send(batch));
            }
        }
        sleep(NEWCOMER_PAUSE).await;
    }
}

/// The subscribers of this node and of its edge nodes, with one entry for each service and caller.
fn all_subscribers(traffic: &Traffic) -> Vec<TrafficSubscribers> {
    let own = subscribers(traffic.registry());
    let Some(edges) = traffic.edges() else {
        return own;
    };
    let mut sums = HashMap::<_, u32>::new();
    for one in own.into_iter().chain(edges.subscribers()) {
        let sum = sums.entry((one.service, one.caller)).or_default();
        *sum = sum.saturating_add(one.sessions);
    }
    let all = sums
        .into_iter()
        .map(|((service, caller), sessions)| TrafficSubscribers {
            service,
            caller,
            sessions,
        });
    all.collect()
}

/// The subscribers of this node. Scans every subscription.
pub fn subscribers(registry: &Registry) -> Vec<TrafficSubscribers> {
    let all = registry.subscribers().into_iter();
    let all = all.map(|one| TrafficSubscribers {
        service: Some(traffic_name(&one.service)),
        caller: one.caller.as_ref().map(traffic_name),
        sessions: one.sessions,
    });
    all.collect()
}

/// Sends one node its batches in order.
async fn send(traffic: Traffic, node: u64, mut batches: mpsc::Receiver<TrafficBatch>) {
    while let Some(batch) = batches.recv().await {
        let answer = traffic.call(node, PeerRequest::TrafficBatch(batch), TIMEOUT);
        let Some(PeerAnswer::TrafficDecisions(decisions)) = answer.await else {
            traffic.collector().failed(node);
            continue;
        };
        if decisions.shares.is_empty() {
            continue;
        }

        let applying = traffic.blocking(move |traffic| {
            let (collector, edges) = (traffic.collector(), traffic.edges());
            let registry = traffic.registry();
            collector.distribute(&decisions.shares, |service, session, quotas| {
                match (session.edge, &edges) {
                    (None, _) => registry.send_quota(service, session.id, Event::Quotas(quotas)),
                    (Some(edge), Some(edges)) => {
                        edges.send_shares(edge, session.id, service, quotas)
                    }
                    // The process keeps its share while its edge node moves to another member.
                    (Some(_), None) => true,
                }
            });
        });
        applying.await;
    }
}

async fn review(traffic: &Traffic) {
    let registry = traffic.registry();
    let suspects = traffic.blocking(|traffic| traffic.with_replica(|replica| replica.suspects()));
    for service in suspects.await.unwrap_or_default() {
        if !registry.leads(&service) {
            continue;
        }
        let request = DiscoverRequest {
            service: Some((&service).into()),
            selector: String::new(),
        };
        let snapshot = registry.discover(&request).await.ok();
        // An incomplete list would end the ejections of the instances that it lacks.
        let snapshot = snapshot.and_then(|response| response.snapshot);
        let Some(snapshot) = snapshot.filter(|snapshot| snapshot.complete) else {
            continue;
        };
        let policy = registry.policy(&service);
        let reviewing = traffic.blocking(move |traffic| {
            let none = Policy::default();
            let policy = policy.as_ref().map_or(&none, |policy| &policy.policy);
            traffic.with_replica(|replica| replica.review(&service, policy, &snapshot.instances));
        });
        reviewing.await;
    }
    let aging = traffic.blocking(|traffic| traffic.with_replica(Replica::age_evidence));
    aging.await;
}

/// Fetches history from the other replicas after this node has started, taken on slots, or missed batches.
pub async fn fetch_history(traffic: Traffic) {
    // By node: the slots to fetch there, and when to stop trying.
    let mut pending: BTreeMap<u64, (BTreeSet<u32>, Instant)> = BTreeMap::new();
    loop {
        sleep(traffic.interval()).await;
        let slots = traffic.blocking(|traffic| traffic.with_replica(Replica::take_incomplete));
        let slots = slots.await.unwrap_or_default();
        let ranks = (0..).map(|rank| traffic.by_replica(slots.iter().copied(), rank));
        for (node, slots) in ranks.take_while(|nodes| !nodes.is_empty()).flatten() {
            let mut all = pending.remove(&node).map(|one| one.0).unwrap_or_default();
            all.extend(slots);
            pending.insert(node, (all, Instant::now() + FETCH_RETRIES_FOR));
        }
        pending.remove(&traffic.id());
        for (node, (slots, deadline)) in std::mem::take(&mut pending) {
            let fetched = fetch(&traffic, node, slots.iter().copied().collect()).await;
            if fetched.is_none() && Instant::now() < deadline {
                pending.insert(node, (slots, deadline));
            }
        }
    }
}

/// Installs all pages of some slots. `None` if the node does not respond.
async fn fetch(traffic: &Traffic, node: u64, slots: Vec<u32>) -> Option<()> {
    let mut after = None;
    loop {
        let slots = slots.clone();
        let request = PeerRequest::TrafficFetch(TrafficFetch {
            slots: slots.clone(),
            after,
        });
        let PeerAnswer::TrafficFetched(page) = traffic.call(node, request, TIMEOUT).await? else {
            return None;
        };
        let next = page.next.clone();
        let install = move |replica: &mut Replica| replica.install(&slots, page);
        traffic
            .blocking(|traffic| traffic.with_replica(install))
            .await?;
        if next.is_none() {
            return Some(());
        }
        after = next;
    }
}
