//! The metrics of this process's resource usage.

use std::fmt;

use quorate_server_api::sheet::Sheet;
use quorate_server_node::process::Usage;

/// Writes the metrics under the names that Prometheus' own libraries have.
pub(super) fn write(to: &mut Sheet<'_>) -> fmt::Result {
    to.counter(
        "quorate_log_lines_dropped",
        "Log lines that were lost because their output had stalled or failed",
        crate::logging::queue::DROPPED.load(std::sync::atomic::Ordering::Relaxed),
    )?;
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
    // etcd has the same two under names of its own.
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    for (open, max) in [
        ("process_open_fds", "process_max_fds"),
        ("os_fd_used", "os_fd_limit"),
    ] {
        to.gauge(open, "Number of open file descriptors", usage.open_files)?;
        if let Some(limit) = limit {
            to.gauge(max, "Maximum number of open file descriptors", limit)?;
        }
    }
    Ok(())
}

/// The system's boot time, in seconds since the Unix epoch.
fn boot_time() -> Option<f64> {
    let stat = std::fs::read_to_string("/proc/stat").ok()?;
    let seconds = stat.lines().find_map(|line| line.strip_prefix("btime "));
    seconds?.trim().parse().ok()
}
