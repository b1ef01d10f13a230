//! Exponential backoff with jitter.

use std::time::Duration;

use tokio::time::{Instant, sleep};

const FIRST: Duration = Duration::from_millis(100);

/// Each pause is between half of a ceiling and all of it. The ceiling doubles, up to a maximum.
#[derive(Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    ceiling: Duration,
    resumed: Instant,
}

impl Backoff {
    pub fn new(first: Duration, max: Duration) -> Self {
        Self {
            first,
            max,
            ceiling: first,
            resumed: Instant::now(),
        }
    }

    /// Starts at 100 ms.
    pub fn up_to(max: Duration) -> Self {
        Self::new(FIRST, max)
    }

    pub fn reset(&mut self) {
        self.ceiling = self.first;
    }

    /// The pause after one more failure.
    pub fn pause(&mut self) -> Duration {
        let ceiling = self.ceiling;
        self.ceiling = self.max.min(ceiling * 2);
        ceiling.mul_f64(0.5 + fastrand::f64() / 2.0)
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
