//! Warnings that a program's operator must see, even if the program has set up no logging.

use std::fmt::Arguments;
use std::io::Write;

use tracing::subscriber::NoSubscriber;

/// Logs a warning with the target `quorate::notice`, and the calling module as its name.
macro_rules! notice {
    ($($message:tt)+) => {{
        tracing::warn!(name: module_path!(), target: "quorate::notice", $($message)+);
        $crate::notice::print_without_subscriber(format_args!($($message)+));
    }};
}
pub(crate) use notice;

/// For the bindings: logs a warning that must be seen.
pub fn print_notice(message: &str) {
    notice!("{message}");
}

pub(crate) fn print_without_subscriber(message: Arguments<'_>) {
    if tracing::dispatcher::get_default(tracing::Dispatch::is::<NoSubscriber>) {
        // One write, so that the lines of several workers do not mix. Standard error may be closed.
        let _ = std::io::stderr().write_all(format!("quorate: warning: {message}\n").as_bytes());
    }
}
