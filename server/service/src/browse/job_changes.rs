//! An operator's audited changes of a scheduled job: a request for a run, and its deletion.

use std::time::SystemTime;

use quorate_auth::{Access, Rights};
use quorate_proto::etcdserverpb::PutRequest;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_server_base::readable;
use quorate_server_base::role_json::prefix_range;
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::auth::Identity;
use quorate_server_node::member::Member;
use quorate_timetable::millis;
use quorate_timetable::records::{
    DONE, HORIZON, Horizon, REPLICAS, RUNNING, UNFINISHED, Unfinished, decode, entry,
};
use quorate_types::recipe::check_name;

use super::jobs::record;
use super::key_changes::{Guarded, KeysChanged, delete};
use super::search::{Recipe, count, under};
use super::{reason, require_quorum, unreadable};
use crate::{Caller, Service};

impl Service {
    /// Asks a replica to run the job for a past time, or for the present. It does not wait for the run.
    pub async fn fire_job(
        &self,
        caller: &Caller,
        name: &str,
        time_ms: Option<i64>,
        why: String,
    ) -> Result<KeysChanged, ServiceError> {
        let (member, identity, prefix) = self.admit_job_change(caller, name).await?;
        let (store, now_ms) = (member.store(), millis(SystemTime::now()));
        let time = time_ms.unwrap_or(now_ms);
        // A future time would be done before it has come.
        let Some(spelled) = readable::time(time).filter(|_| (0..=now_ms).contains(&time)) else {
            return Err(ServiceError::invalid_argument(
                "the time must lie between 1970 and now",
            ));
        };
        if count(store, under(format!("{prefix}{REPLICAS}"))).map_err(unreadable)? == 0 {
            return Err(ServiceError::failed_precondition(format!(
                "job {name:?} has no replica; start one first"
            )));
        }
        let horizon = record(store, format!("{prefix}{HORIZON}").as_bytes()).map_err(unreadable)?;
        if decode(&horizon).is_some_and(|horizon: Horizon| time <= horizon.time) {
            return Err(ServiceError::failed_precondition(format!(
                "job {name:?} no longer knows whether {spelled} has run; fire it for the present instead"
            )));
        }
        let [done, unfinished] =
            [DONE, UNFINISHED].map(|directory| prefix.clone() + &entry(directory, time));
        let mut write = Guarded::new(Request::RequestPut(PutRequest {
            key: unfinished.clone().into(),
            value: Unfinished::request(),
            ..PutRequest::default()
        }));
        let conflict = format!(
            "job {name:?} already has a run of {spelled}, and runs no time twice; fire it for the present instead"
        );
        write.if_absent([done, unfinished], conflict);
        let action = format!("fire job {name:?} for {spelled}");
        self.audited_as(caller, action, reason(why), write.apply(member, &identity))
            .await
    }

    /// Deletes the job's schedule and runs, unless it has a replica or a run in progress.
    pub async fn delete_job(
        &self,
        caller: &Caller,
        name: &str,
        why: String,
    ) -> Result<KeysChanged, ServiceError> {
        let (member, identity, prefix) = self.admit_job_change(caller, name).await?;
        let (key, range_end) = prefix_range(prefix.clone().into_bytes());
        let mut write = Guarded::new(delete(key, range_end));
        let conflict =
            format!("job {name:?} has a replica or a run in progress; stop its programs first");
        write.if_absent(
            [REPLICAS, RUNNING].map(|directory| prefix.clone() + directory),
            conflict,
        );
        let action = format!("delete keys of the job {name:?}");
        self.audited_as(caller, action, reason(why), write.apply(member, &identity))
            .await
    }

    /// Admits a user who may read and write all the job's keys, and returns their prefix too.
    async fn admit_job_change(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<(&Member, Identity, String), ServiceError> {
        let prefix = Recipe::Job.state_prefix(name);
        let (key, end) = prefix_range(prefix.clone().into_bytes());
        let is_allowed = |rights: &Rights<'_>| {
            rights.may_access(Access::Read, &key, &end)
                && rights.may_access(Access::Write, &key, &end)
        };
        let (member, identity) = self.admit_keys(caller, is_allowed).await?;
        check_name("job", name)?;
        require_quorum(member).await?;
        Ok((member, identity, prefix))
    }
}
