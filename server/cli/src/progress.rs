//! Shows the progress of long work on stderr: a live line on a terminal, and otherwise a plain line now and then.

use std::future::Future;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use quorate_server_base::failure::MAX_MESSAGE;
use quorate_server_base::printable::printable;
use quorate_server_base::readable::duration;
use rustix::termios::tcgetwinsize;
use tokio::time::{Instant, sleep_until};

const ERASE_LINE: &str = "\r\x1b[K";

/// Awaits `work`, and meanwhile shows what `describe` returns. Short work shows nothing.
pub async fn during<T>(describe: impl Fn() -> String, work: impl Future<Output = T>) -> T {
    let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
    let live = io::stderr().is_terminal() && !is_dumb;
    Display::new(io::stderr(), live).run(describe, work).await
}

/// Such as `40% of 2GiB`, where `whole` is the text for `total`.
pub fn share(done: u64, total: u64, whole: &str) -> String {
    let percent = (done.saturating_mul(100) / total.max(1)).min(100);
    format!("{percent}% of {whole}")
}

/// Erases its live line when it is dropped, so that results and errors start on an empty one.
struct Display<W: Write> {
    out: W,
    live: bool,
    has_drawn: bool,
}

impl<W: Write> Display<W> {
    fn new(out: W, live: bool) -> Self {
        Self {
            out,
            live,
            has_drawn: false,
        }
    }

    async fn run<T>(mut self, describe: impl Fn() -> String, work: impl Future<Output = T>) -> T {
        let (delay, interval) = if self.live {
            (Duration::from_millis(500), Duration::from_millis(250))
        } else {
            (Duration::from_secs(5), Duration::from_secs(10))
        };
        let mut work = Box::pin(work);
        let start = Instant::now();
        let mut next = start + delay;
        loop {
            tokio::select! {
                biased;
                result = &mut work => return result,
                () = sleep_until(next) => {}
            }
            next = Instant::now() + interval;
            let elapsed = duration(Duration::from_secs(start.elapsed().as_secs()));
            self.draw(&format!("{} ({elapsed})", describe()));
        }
    }

    /// A closed stderr is no reason to stop the work.
    fn draw(&mut self, text: &str) {
        let text = printable(text, MAX_MESSAGE);
        let line = if self.live {
            // A line that wraps cannot be erased.
            let columns = tcgetwinsize(io::stderr()).map_or(0, |size| usize::from(size.ws_col));
            let width = columns.checked_sub(1).unwrap_or(79);
            self.has_drawn = true;
            format!("{ERASE_LINE}{text:.width$}")
        } else {
            format!("quorate: {text}\n")
        };
        drop(self.out.write_all(line.as_bytes()));
    }
}

impl<W: Write> Drop for Display<W> {
    fn drop(&mut self) {
        if self.has_drawn {
            drop(self.out.write_all(ERASE_LINE.as_bytes()));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    async fn shown(live: bool, millis: u64) -> String {
        let mut out = Vec::new();
        let work = sleep(Duration::from_millis(millis));
        let display = Display::new(&mut out, live);
        display.run(|| share(1, 3, "it\n"), work).await;
        String::from_utf8(out).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_log_gets_sparse_lines_and_a_terminal_one_that_is_erased() {
        assert_eq!(shown(false, 4_900).await, "");
        assert_eq!(
            shown(false, 24_000).await,
            "quorate: 33% of it\\n (5s)\nquorate: 33% of it\\n (15s)\n"
        );
        assert_eq!(shown(true, 400).await, "");
        assert_eq!(shown(true, 600).await, "\r\x1b[K33% of it\\n (0s)\r\x1b[K");
    }
}
