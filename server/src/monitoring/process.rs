//! What this process uses, as the kernel counts it: proc(5).

use std::io;

/// Totals since the start, and amounts now.
#[derive(Debug)]
pub(super) struct Usage {
    pub(super) cpu_seconds: f64,
    pub(super) threads: u64,
    pub(super) virtual_bytes: u64,
    pub(super) resident_bytes: u64,
    pub(super) open_files: u64,
}

impl Usage {
    /// Reads it.
    ///
    /// # Errors
    /// Where there is no `/proc`.
    pub(super) fn now() -> io::Result<Self> {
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
        let ticks = number(14)? + number(15)?;
        Some(Self {
            cpu_seconds: ticks as f64 / rustix::param::clock_ticks_per_second() as f64,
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
