//! The comparison of histories that precedes every connection between members, and the gate that holds back all other
//! traffic of a member that has just started.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use quorate_proto::v1::{History, LogMark};
use quorate_raft::LogHistory;
use quorate_server_base::peer_client::client;
use quorate_server_data_dir::{Mark, Marks};
use tokio::sync::{Notify, watch};
use tonic::Status;
use tonic::transport::Channel;

use super::Party;
use super::ledger::{Finding, Ledger};

/// Whether this member takes part in its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Gate {
    /// The member has not compared its history with the other members' yet.
    Closed,
    Open,
    /// The member is permanently excluded, for this reason.
    Rejected(String),
}

/// Shared by both ends of all peer connections.
pub struct Admission {
    party: Party,
    /// Set when the log is open, which is before anything can be sent or received.
    local: OnceLock<(LogHistory, Mutex<Ledger>)>,
    gate: watch::Sender<Gate>,
    /// Notified when a peer turns out to have another history.
    pub differed: Notify,
    /// Notified when a connection to a peer is established.
    pub(crate) connected: Notify,
    /// Notified when a peer sends its first mark.
    pub met: Notify,
}

impl Admission {
    pub fn new(party: Party) -> Arc<Self> {
        Arc::new(Self {
            party,
            local: OnceLock::new(),
            gate: watch::Sender::new(Gate::Closed),
            differed: Notify::new(),
            connected: Notify::new(),
            met: Notify::new(),
        })
    }

    /// Supplies the log, what the data directory records of its origin, and the marks that were saved there.
    pub fn attach(
        &self,
        log: LogHistory,
        directory: u64,
        restored_from: Option<u64>,
        saved: Marks,
    ) {
        let records = log.records_at_start();
        let ledger = Ledger::new(Mark { directory, records }, restored_from, saved);
        self.local.get_or_init(|| (log, Mutex::new(ledger)));
    }

    fn local(&self) -> &(LogHistory, Mutex<Ledger>) {
        let local = self.local.get();
        local.expect("the log is attached before the gate opens and before peers are accepted")
    }

    /// Lets the member talk to its peers and serve clients, unless it was rejected.
    pub fn open(&self) {
        self.gate.send_if_modified(|gate| {
            let opens = *gate == Gate::Closed;
            if opens {
                *gate = Gate::Open;
            }
            opens
        });
    }

    /// Ends the member's part in the cluster. The first reason is kept.
    pub fn reject(&self, why: String) {
        self.gate.send_if_modified(|gate| {
            let is_first = !matches!(gate, Gate::Rejected(_));
            if is_first {
                *gate = Gate::Rejected(why);
            }
            is_first
        });
    }

    /// Never returns in a member that is rejected.
    pub async fn until_open(&self) {
        // The sender lives as long as self.
        let _ = self
            .gate
            .subscribe()
            .wait_for(|gate| *gate == Gate::Open)
            .await;
    }

    /// Returns the reason.
    pub async fn until_rejected(&self) -> String {
        let mut gate = self.gate.subscribe();
        loop {
            if let Gate::Rejected(why) = &*gate.borrow_and_update() {
                return why.clone();
            }
            // The sender lives as long as self.
            let _ = gate.changed().await;
        }
    }

    /// The mark for a message to a peer. Taken after the message's content, it covers all that this acknowledges.
    pub(super) fn mark_for(&self, peer: u64) -> LogMark {
        let (log, ledger) = self.local();
        ledger.lock().send(peer, log.durable_records())
    }

    /// Records the mark of a peer's message.
    pub(super) fn note(&self, peer: u64, mark: Option<LogMark>) {
        if mark.is_some_and(|mark| self.local().1.lock().receive(peer, mark)) {
            self.met.notify_one();
        }
    }

    /// The marks of the members. Those of all other peers are dropped.
    pub fn marks(&self, is_member: impl Fn(u64) -> bool) -> Marks {
        let mut ledger = self.local().1.lock();
        ledger.retain(is_member);
        ledger.received().clone()
    }

    /// Compares histories with a peer. Returns why they differ, if they do.
    ///
    /// # Errors
    /// The peer does not respond or is another member, or one of the two is rejected.
    pub async fn compare(
        &self,
        peer: u64,
        channel: Channel,
    ) -> Result<Option<&'static str>, Status> {
        let response = client(channel).compare_history(self.describe(peer)).await;
        let theirs = response?.into_inner();
        self.judge(peer, &theirs, self.conflicts_with(&theirs))
    }

    /// The other end of [`compare`](Self::compare).
    ///
    /// # Errors
    /// This member is rejected.
    pub(super) fn respond(&self, peer: u64, theirs: &History) -> Result<History, Status> {
        let logs_conflict = self.conflicts_with(theirs);
        self.judge(peer, theirs, logs_conflict)?;
        Ok(History {
            // Only the member that is further ahead can check the other's entry.
            logs_conflict,
            ..self.describe(peer)
        })
    }

    /// Whether the caller has had messages from the member that it calls, and from another data directory than this one.
    pub(super) fn expects_other_directory(&self, theirs: &History) -> bool {
        let own = self.local().1.lock().directory();
        theirs.recipient.is_some_and(|mark| mark.directory != own)
    }

    fn describe(&self, peer: u64) -> History {
        let (log, ledger) = self.local();
        let known = ledger.lock().describe(peer);
        History {
            envelope: Some(self.party.to(peer)),
            committed: log.sample(),
            ..known
        }
    }

    fn conflicts_with(&self, theirs: &History) -> bool {
        let log = &self.local().0;
        theirs.logs_conflict
            || theirs
                .committed
                .is_some_and(|entry| log.contradicts(&entry))
    }

    fn judge(
        &self,
        peer: u64,
        theirs: &History,
        logs_conflict: bool,
    ) -> Result<Option<&'static str>, Status> {
        let finding = self.local().1.lock().compare(peer, theirs, logs_conflict);
        if let Finding::RolledBack { had, has } = finding {
            self.reject(format!(
                "it is an older copy, or its disk lost synced writes: member {peer:016x} saw this member with {had} \
                 log records, but it has {has}, so it may have forgotten votes and acknowledged writes"
            ));
        }
        if matches!(*self.gate.borrow(), Gate::Rejected(_)) {
            return Err(Status::unavailable(format!(
                "member {:016x} is stopping because its data directory is out of date",
                self.party.member_id
            )));
        }
        let Finding::Differs(why) = finding else {
            return Ok(None);
        };
        self.differed.notify_one();
        Ok(Some(why))
    }
}
