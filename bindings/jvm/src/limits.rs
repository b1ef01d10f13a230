//! The maximum hold time and the health checks of guards.

use std::sync::Arc;

use futures::StreamExt;
use quorate::lock::HoldLimits;

use crate::arguments::{Numbers, duration};
use crate::client::RawClient;
use crate::error::Result;
use crate::stream::RawStream;

#[derive(uniffi::Record)]
pub(crate) struct RawLimited {
    client: Arc<RawClient>,
    /// The health checks to run. They end when `client`, and all that was made from it, are gone.
    checks: Option<Arc<RawStream>>,
}

#[uniffi::export]
impl RawClient {
    /// A second handle of this client, whose guards have these limits.
    fn limited(&self, max_hold: Option<i64>, interval: Option<i64>) -> Result<RawLimited> {
        let mut client = self.clone();
        client.limits =
            HoldLimits::new().with_duration("maxHold", max_hold, HoldLimits::max_hold)?;
        let interval = interval.map(|nanos| duration("interval", nanos));
        let checks = interval
            .transpose()?
            .map(|interval| RawStream::new(client.limits.checks(interval).map(Ok)));
        let client = Arc::new(client);
        Ok(RawLimited { client, checks })
    }
}
