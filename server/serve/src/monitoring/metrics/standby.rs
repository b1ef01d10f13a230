//! The metrics of a standby cluster.

use std::fmt;

use quorate_server_api::sheet::Sheet;
use quorate_server_base::standby_lag::Lag;

use super::Watched;

impl Watched {
    pub(super) fn standby(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let lag = Lag::of(&self.member.standby_status());
        to.gauge(
            "quorate_standby",
            "1 if the cluster is a standby, otherwise 0",
            u64::from(lag.is_some()),
        )?;
        to.gauge(
            "quorate_standby_lag_seconds",
            "Age of the newest state of the source that this standby has completely; grows while no mirror runs; 0 on a primary",
            lag.as_ref().map_or(0.0, |lag| lag.seconds),
        )?;
        to.gauge(
            "quorate_standby_lag_revisions",
            "Revisions by which the source was ahead at the mirror's last report; 0 on a primary",
            lag.map_or(0, |lag| lag.revisions),
        )
    }
}
