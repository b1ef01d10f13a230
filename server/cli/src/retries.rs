//! Reports on stderr the rejections that the SDK only logs, because it retries: of a certificate, a login or a
//! subscription. Without them, a command that waits or watches would seem to be working.

use std::fmt::{self, Write as _};
use std::time::Duration;

use quorate_server_base::failure::warn;
use tokio::runtime::Handle;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

/// Without a subscriber, the SDK would print these warnings itself.
const NOTICES: &str = "quorate::notice";
/// The modules whose notices are shown. Commands report outages and evictions in their own way.
const SHOWN: [&str; 3] = [
    "quorate::partitions",
    "quorate::registration",
    "quorate::schedule::replica",
];

const SOURCES: [&str; 4] = [
    NOTICES,
    "quorate::driver::connector",
    "quorate::driver::login",
    "quorate::engine::session::subscriptions",
];

/// A command that fails for the same reason has ended by then, and has reported it only once.
const DELAY: Duration = Duration::from_secs(2);

/// Starts to report, for the rest of the process.
pub(super) fn report(runtime: Handle) {
    let sources = Targets::new().with_targets(SOURCES.map(|source| (source, Level::WARN)));
    let subscriber = tracing_subscriber::registry().with(sources);
    // It fails if the process has a subscriber already.
    drop(subscriber.with(Reporter(runtime)).try_init());
}

struct Reporter(Handle);

impl<S: Subscriber> Layer<S> for Reporter {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(line, "{value:?}"),
                "error" => write!(line, ": {value:?}"),
                name => write!(line, " ({name} {value:?})"),
            };
        });
        if event.metadata().target() == NOTICES {
            let module = event.metadata().name();
            if SHOWN.iter().any(|shown| module.starts_with(shown)) {
                warn(format!("warning: {line}"));
            }
            return;
        }
        self.0.spawn(async move {
            tokio::time::sleep(DELAY).await;
            warn(line);
        });
    }
}
