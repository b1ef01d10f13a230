//! Structured logs, for people (`text`) or programs (`json`).

mod etcd_json;
pub(crate) mod queue;

use std::fmt;
use std::sync::Arc;

use quorate_server_base::printable::printable;
use quorate_server_config::{LogFormat, LogLevel};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

use crate::log_output::LogOutput;

/// Of one event's message and fields in the text format, in characters.
const MAX_EVENT: usize = 16 << 10;

/// Sends the process's events to `output` from here on.
///
/// Called once per process; a second call changes nothing.
pub fn start(format: LogFormat, level: &LogLevel, as_etcd: bool, output: Arc<LogOutput>) {
    let is_terminal = output.is_terminal;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter(level))
        .with_writer(output)
        // It would say on stderr that stderr is closed, and panic.
        .log_internal_errors(false);
    let outcome = match format {
        LogFormat::Text => builder
            .with_ansi(is_terminal)
            .with_target(false)
            .fmt_fields(EscapedFields)
            .try_init(),
        LogFormat::Json if as_etcd => builder
            .with_ansi(false)
            .event_format(etcd_json::EtcdJson)
            .try_init(),
        LogFormat::Json => builder.json().flatten_event(true).try_init(),
    };
    // Only tests start it twice in one process.
    drop(outcome);
}

/// Keeps text from clients and peers from forging log lines. The default formatter escapes only some control
/// characters, and only in the message.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'writer>,
        fields: R,
    ) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable(&text, MAX_EVENT))
    }
}

/// The level for our own events; the libraries below stay quiet unless they are named.
fn filter(level: &LogLevel) -> EnvFilter {
    let directives = if level.names_targets() {
        level.as_str().to_owned()
    } else {
        // openraft's heartbeat workers and its API log a normal stop or a change of leader as an error. The API's
        // callers get each of its errors too, and report the real ones.
        format!(
            "{level},openraft=error,openraft::core::heartbeat=off,openraft::raft=off,\
             h2=warn,hyper=warn,tonic=warn,tower=warn"
        )
    };
    EnvFilter::new(directives)
}

#[cfg(test)]
mod tests {
    use tracing::{Level, enabled};

    #[test]
    fn only_errors_of_raft_that_no_caller_gets_are_logged() {
        let filter = super::filter(&"info".parse().expect("a level"));
        let subscriber = tracing_subscriber::fmt().with_env_filter(filter).finish();
        tracing::subscriber::with_default(subscriber, || {
            assert!(enabled!(target: "openraft::core::raft_core", Level::ERROR));
            assert!(enabled!(target: "openraft::storage::callback", Level::ERROR));
            assert!(!enabled!(target: "openraft::raft::api::management", Level::ERROR));
            assert!(!enabled!(target: "openraft::raft::raft_inner", Level::ERROR));
        });
    }
}
