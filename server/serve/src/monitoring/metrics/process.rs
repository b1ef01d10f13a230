//! What this process uses, as the kernel counts it: proc(5).

use std::{fmt, io};

use quorate_server_api::sheet::Sheet;

/// Under the names that Prometheus' own libraries have.
pub(super) fn write(to: &mut Sheet<'_>) -> fmt::Result {
    // Elsewhere than on Linux there is nothing to say.
    let Ok(usage) = Usage::now() else {
        return Ok(());
    };
    to.counter(
        "process_cpu_seconds",
        "User and system CPU time used, in seconds",
        usage.cpu_seconds,
    )?;
    to.gauge(
        "process_resident_memory_bytes",
        "Resident memory size in bytes",
        usage.resident_bytes,
    )?;
    to.gauge(
        "process_virtual_memory_bytes",
        "Virtual memory size in bytes",
        usage.virtual_bytes,
    )?;
    if let Some(boot_time) = boot_time() {
        to.gauge(
            "process_start_time_seconds",
            "Start time of the process, in seconds since the Unix epoch",
            boot_time + usage.started_after_boot,
        )?;
    }
    to.gauge("process_threads", "Number of OS threads", usage.threads)?;
    to.gauge(
        "process_open_fds",
        "Number of open file descriptors",
        usage.open_files,
    )?;
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    match limit {
        Some(most) => to.gauge(
            "process_max_fds",
            "Maximum number of open file descriptors",
            most,
        ),
        None => Ok(()),
    }
}

/// In seconds since the Unix epoch.
fn boot_time() -> Option<f64> {
    let stat = std::fs::read_to_string("/proc/stat").ok()?;
    let seconds = stat.lines().find_map(|line| line.strip_prefix("btime "));
    seconds?.trim().parse().ok()
}

/// Totals since the start, and amounts now.
#[derive(Debug)]
struct Usage {
    cpu_seconds: f64,
    started_after_boot: f64,
    threads: u64,
    virtual_bytes: u64,
    resident_bytes: u64,
    open_files: u64,
}

impl Usage {
    /// Reads it.
    ///
    /// # Errors
    /// Where there is no `/proc`.
    fn now() -> io::Result<Self> {
        let stat = std::fs::read_to_string("/proc/self/stat")?;
        // Reading the directory takes a descriptor, too.
        let open_files = std::fs::read_dir("/proc/self/fd")?
            .count()
            .saturating_sub(1);
        Self::parse(&stat, open_files as u64)
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "unexpected /proc/self/stat"))
    }

    fn parse(stat: &str, open_files: u64) -> Option<Self> {
        // The second field is a name in parentheses that may hold anything; `fields` starts with the third.
        let (_, after) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = after.split_ascii_whitespace().collect();
        let number = |field: usize| fields.get(field - 3)?.parse::<u64>().ok();
        let seconds = |ticks: u64| ticks as f64 / rustix::param::clock_ticks_per_second() as f64;
        Some(Self {
            cpu_seconds: seconds(number(14)? + number(15)?),
            started_after_boot: seconds(number(22)?),
            threads: number(20)?,
            virtual_bytes: number(23)?,
            resident_bytes: number(24)? * rustix::param::page_size() as u64,
            open_files,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_uses_something() {
        let usage = Usage::now().unwrap();
        assert!(usage.threads >= 1 && usage.open_files >= 3, "{usage:?}");
        assert!(usage.virtual_bytes > usage.resident_bytes && usage.resident_bytes > 0);
    }

    #[test]
    fn a_name_may_hold_anything() {
        let stat = "7 (a) b) S 1 2 3 4 5 6 7 8 9 10 100 50 0 0 20 0 3 0 999 4096 2 0";
        let usage = Usage::parse(stat, 0).unwrap();
        assert_eq!((usage.threads, usage.virtual_bytes), (3, 4096));
        assert!(Usage::parse("7 (a) S 1", 0).is_none());
    }
}
