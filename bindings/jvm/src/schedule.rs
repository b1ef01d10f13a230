//! Scheduled jobs.

use quorate::Error;
use quorate::schedule::Schedule;
use quorate_bridge::Optional;

use crate::RUNTIMES;
use crate::arguments::Numbers;
use crate::client::RawClient;
use crate::error::Result;
use crate::runner::RawRunner;

#[derive(uniffi::Record)]
pub(crate) struct RawSchedule {
    name: String,
    times: String,
    zone: Option<String>,
    grace: Option<i64>,
    overlap: bool,
    ttl: Option<i64>,
}

impl RawSchedule {
    fn of(self, raw: &RawClient) -> Result<Schedule, Error> {
        raw.client
            .schedule(self.name, self.times)
            .limits(raw.limits.clone())
            .with(self.zone, Schedule::zone)
            .with_flag(self.overlap, Schedule::overlap)
            .with_duration("grace", self.grace, Schedule::grace)?
            .with_duration("ttl", self.ttl, Schedule::ttl)
    }
}

#[uniffi::export]
impl RawClient {
    fn check_schedule(&self, schedule: RawSchedule) -> Result<()> {
        Ok(schedule.of(self)?.check()?)
    }

    fn run_schedule(&self, schedule: RawSchedule) -> Result<RawRunner> {
        let _inside = RUNTIMES.handle()?.enter();
        Ok(RawRunner(schedule.of(self)?.runner()?))
    }
}
