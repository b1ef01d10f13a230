//! Builds this member's status report, and collects the other members' reports.

use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_proto::etcdserverpb::{AlarmMember, StatusResponse};
use quorate_proto::v1::{
    ConfigSecretsKey, Done, MemberReport, MemberStatus, RefusalReason, ResourceReport,
    SecretsReport,
};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::blocking::away;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::no_leader;
use quorate_server_base::standby_lag::Lag;
use quorate_server_base::version::ETCD_VERSION;
use quorate_server_catalog::configs;

use super::Member;
use super::quota::{FileSpace, Space};
use crate::auth::Auth;
use crate::peers::refusal;
use crate::process::{Capacity, Usage};

/// An empty store is reported as one page: etcd's tools divide by the size.
const MIN_DB_SIZE: u64 = 4096;

impl Member {
    /// This member's state, as etcd reports it.
    pub fn status(&self) -> StatusResponse {
        let node = self.node().status();
        let in_use = Space::of(self).used().max(MIN_DB_SIZE);
        // Not the file's length, which grows in large steps: etcd's tools take the difference of the two sizes for what
        // a defragmentation would free, and compare this one with the quota.
        let size = in_use.saturating_add(FileSpace::of(self).reclaimable);
        let own = node.members.iter().find(|known| known.id == node.member_id);
        // Raft remembers the last leader until another is elected, which never happens without a quorum.
        let leader = node.leader.filter(|_| self.has_leader());
        let mut errors = Vec::new();
        if leader.is_none() {
            errors.push(no_leader().message().to_owned());
        }
        errors.extend(self.store().alarms().iter().map(alarm_text));
        StatusResponse {
            header: Some(self.header()),
            version: ETCD_VERSION.to_owned(),
            db_size: i64::try_from(size).unwrap_or(i64::MAX),
            leader: leader.unwrap_or(0),
            raft_index: node.committed,
            raft_term: node.term,
            raft_applied_index: node.applied,
            errors,
            db_size_in_use: i64::try_from(in_use).unwrap_or(i64::MAX),
            is_learner: own.is_some_and(|known| known.is_learner),
            storage_version: self.etcd_cluster_version().to_owned(),
            db_size_quota: i64::try_from(self.options().quota_bytes).unwrap_or(i64::MAX),
            downgrade_info: Some(self.downgrade_info()),
        }
    }

    pub fn registry(&self) -> &quorate_registry::Registry {
        self.traffic().registry()
    }

    /// Adds the state of these issuers to this member's report.
    pub fn report_issuers_of(&self, auth: &Auth) {
        self.0.auth.get_or_init(|| auth.clone());
    }

    /// This member's report. It reads files in `/proc`, so it is not built on the thread that sends heartbeats.
    pub(crate) async fn answer_report(&self) -> PeerAnswer {
        let member = self.clone();
        match away(move || Ok(member.report())).await {
            Ok(report) => PeerAnswer::Report(Box::new(report)),
            Err(status) => refusal(RefusalReason::Stopped, status.message()),
        }
    }

    fn report(&self) -> MemberReport {
        let auth = self.auth_state();
        let fsyncs = self.node().recent_fsyncs().into_iter();
        MemberReport {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: quorate_server_base::commit::get().map(str::to_owned),
            legacy_certificate_forms: quorate_tls::legacy::accepted()
                .into_iter()
                .filter(|(_, count)| *count > 0)
                .map(|(form, _)| form.to_owned())
                .collect(),
            listeners: self.options().tls.listeners.clone(),
            status: Some(self.status()),
            disk_free_bytes: self.disk_free().least(),
            disk_room_bytes: self.disk_free().room(),
            disk_limit_bytes: Space::of(self).disk_limit(),
            snapshot_room_bytes: self.snapshot_room().recent(),
            held_cluster_version: (self.version_support().is_held)
                .then(|| self.options().cluster_version.get()),
            disk: Some(self.disk_report()),
            resources: Some(self.resource_report()),
            auto_compaction: self.options().auto_compaction,
            fsync_micros: fsyncs.map(|time| time.as_micros() as u64).collect(),
            unix_ms: now_ms().cast_signed(),
            backups: self.backups().lock().report(Instant::now()),
            issuers: self
                .0
                .auth
                .get()
                .map(Auth::issuer_reports)
                .unwrap_or_default(),
            secrets: Some(self.secrets_report()),
            links: self.registry().links_report(),
            auth_enabled: auth.is_enabled(),
            auth_revision: auth.revision(),
            file_bytes: self.store().size_bytes(),
            file_disk_bytes: FileSpace::of(self).on_disk,
            is_defragmenting: self.is_defragmenting(),
            standby_lag_ms: Lag::of(&self.standby_status()).map(|lag| (lag.seconds * 1e3) as u64),
            unserved_routes: self.unserved_routes().list(),
            has_current_protocol_rules: Some(true),
            has_exact_protocol_rules: true,
            catch_ups: self.node().catch_ups(),
            registry_waits: self.registry().waits(),
            ..self.outlook()
        }
    }

    fn secrets_report(&self) -> SecretsReport {
        let (catalog, keys) = (self.catalog(), &self.options().secret_keys);
        let mut report = SecretsReport {
            key_ids: keys.ids(),
            ..SecretsReport::default()
        };
        for (key, document) in configs::all(&catalog) {
            match configs::secrets_key(&catalog, &key, &document, keys) {
                ConfigSecretsKey::Unspecified => {}
                ConfigSecretsKey::Old => report.with_old_key += 1,
                ConfigSecretsKey::Missing => report.with_missing_key += 1,
            }
        }
        report
    }

    fn resource_report(&self) -> ResourceReport {
        let (usage, capacity) = (Usage::now().ok(), Capacity::now());
        let commits = self.node().metrics().commit_times;
        ResourceReport {
            resident_bytes: usage.as_ref().map_or(0, |usage| usage.resident_bytes),
            memory_limit_bytes: capacity.memory_bytes,
            cpu_seconds: usage.map_or(0.0, |usage| usage.cpu_seconds),
            cpu_limit_cores: capacity.cores,
            commits: commits.count(),
            commit_seconds: commits.sum().as_secs_f64(),
        }
    }

    /// Queries every member, voting or not, and waits at most `timeout` for them.
    pub async fn member_statuses(&self, timeout: Duration) -> Vec<MemberStatus> {
        let members = self.node().status().members.into_iter();
        join_all(members.map(|known| async move {
            let mut status = MemberStatus {
                id: known.id,
                name: known.member.name,
                peer_urls: known.member.peer_urls,
                client_urls: known.member.client_urls,
                is_learner: known.is_learner,
                ..MemberStatus::default()
            };
            let (sent, sent_ms) = (Instant::now(), now_ms().cast_signed());
            let queried = tokio::time::timeout(timeout, self.query_report(known.id)).await;
            let late = |_| Err(format!("no response within {} ms", timeout.as_millis()));
            match queried.unwrap_or_else(late) {
                Ok(report) => {
                    status.responded = true;
                    status.round_trip_ms = sent.elapsed().as_millis() as u32;
                    let midpoint = sent_ms + i64::from(status.round_trip_ms / 2);
                    status.clock_offset_ms = report.unix_ms.saturating_sub(midpoint);
                    status.report = Some(report);
                }
                Err(error) => status.error = error,
            }
            status
        }))
        .await
    }

    async fn query_report(&self, id: u64) -> Result<MemberReport, String> {
        let answer = if id == self.options().member_id {
            self.answer_report().await
        } else {
            let call = self.peers().call(id, PeerRequest::Report(Done {}));
            call.await.map_err(|error| error.to_string())?
        };
        match answer {
            PeerAnswer::Report(report) => Ok(*report),
            PeerAnswer::Refused(refusal) => Err(refusal.message),
            _ => Err("the member sent a response of the wrong type".to_owned()),
        }
    }
}

/// An alarm as etcd lists it among a member's errors.
fn alarm_text(alarm: &AlarmMember) -> String {
    let kind = alarm.alarm().as_str_name();
    format!("memberID:{} alarm:{kind}", alarm.member_id)
}
