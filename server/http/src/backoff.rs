//! The backoff of `quorate-types`, with the server's jitter and clock.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Each pause is between half of a ceiling and all of it. The ceiling doubles, up to a maximum.
#[derive(Debug)]
pub struct Backoff {
    ceilings: quorate_types::Backoff,
    max: Duration,
    resumed: Instant,
}

impl Backoff {
    pub fn new(first: Duration, max: Duration) -> Self {
        Self {
            ceilings: quorate_types::Backoff::new(first, max),
            max,
            resumed: Instant::now(),
        }
    }

    /// Starts at 100 ms.
    pub fn up_to(max: Duration) -> Self {
        Self::new(quorate_types::Backoff::FIRST, max)
    }

    pub fn reset(&mut self) {
        self.ceilings.reset();
    }

    /// The pause after one more failure.
    pub fn pause(&mut self) -> Duration {
        self.ceilings.jittered(0.5 + fastrand::f64() / 2.0)
    }

    /// Sleeps for the next pause. It starts over after an attempt that has outlasted the maximum, as a healthy stream does.
    pub async fn wait(&mut self) {
        if self.resumed.elapsed() > self.max {
            self.reset();
        }
        sleep(self.pause()).await;
        self.resumed = Instant::now();
    }
}
