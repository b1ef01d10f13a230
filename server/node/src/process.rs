//! What this process uses and may use, as the kernel counts it: proc(5).

use std::io;
use std::path::Path;

/// Totals since the start, and amounts now.
#[derive(Debug)]
pub struct Usage {
    pub cpu_seconds: f64,
    pub started_after_boot: f64,
    pub threads: u64,
    pub virtual_bytes: u64,
    pub resident_bytes: u64,
    pub open_files: u64,
}

impl Usage {
    /// Reads it.
    ///
    /// # Errors
    /// Where there is no `/proc`.
    pub fn now() -> io::Result<Self> {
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

/// The most that the process can use: the tightest limit of its cgroups, or else the machine's. 0 if unknown.
pub(crate) struct Capacity {
    pub(crate) memory_bytes: u64,
    pub(crate) cores: f64,
}

impl Capacity {
    pub(crate) fn now() -> Self {
        let cores = std::thread::available_parallelism().map_or(0.0, |cores| cores.get() as f64);
        Self::read(cores, |path| std::fs::read_to_string(path).ok())
    }

    /// Knows both versions of cgroups(7), at their usual mount points.
    fn read(mut cores: f64, file: impl Fn(&Path) -> Option<String>) -> Self {
        let word = |path: &Path, index: usize| -> Option<u64> {
            file(path)?.split_whitespace().nth(index)?.parse().ok()
        };
        // Its first line is "MemTotal: N kB".
        let mut memory = Vec::from_iter(word(Path::new("/proc/meminfo"), 1).map(|kib| kib << 10));
        let groups = file(Path::new("/proc/self/cgroup")).unwrap_or_default();
        for line in groups.lines() {
            let [_, controllers, group] = line.splitn(3, ':').collect::<Vec<_>>()[..] else {
                continue;
            };
            let root = Path::new("/sys/fs/cgroup").join(controllers);
            for group in Path::new(group.trim_start_matches('/')).ancestors() {
                let value = |name: &str, index| word(&root.join(group).join(name), index);
                memory.extend(value("memory.max", 0).or_else(|| value("memory.limit_in_bytes", 0)));
                let share =
                    |quota: Option<u64>, period: Option<u64>| Some(quota? as f64 / period? as f64);
                let v1 = || share(value("cpu.cfs_quota_us", 0), value("cpu.cfs_period_us", 0));
                let quota = share(value("cpu.max", 0), value("cpu.max", 1)).or_else(v1);
                cores = quota.map_or(cores, |quota| cores.min(quota));
            }
        }
        let memory_bytes = memory.into_iter().min().unwrap_or(0);
        Self {
            memory_bytes,
            cores,
        }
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
    fn the_tightest_limit_counts() {
        let read = |files: &[(&str, &str)]| {
            let machine = [("/proc/meminfo", "MemTotal:  8 kB\nMemFree: 1 kB")];
            let found = Capacity::read(4.0, |path| {
                let file = files
                    .iter()
                    .chain(&machine)
                    .find(|(name, _)| Path::new(name) == path);
                file.map(|(_, text)| (*text).to_owned())
            });
            (found.memory_bytes, found.cores)
        };
        assert_eq!(read(&[]), (8192, 4.0));
        let v2 = [
            ("/proc/self/cgroup", "0::/pod/app\n"),
            ("/sys/fs/cgroup/pod/app/memory.max", "max\n"),
            ("/sys/fs/cgroup/pod/app/cpu.max", "50000 100000\n"),
            ("/sys/fs/cgroup/pod/memory.max", "4096\n"),
            ("/sys/fs/cgroup/pod/cpu.max", "max 100000\n"),
        ];
        assert_eq!(read(&v2), (4096, 0.5));
        // A container sees its own group at the root.
        let v1 = [
            (
                "/proc/self/cgroup",
                "3:memory:/docker/a\n2:cpu,cpuacct:/docker/a\n",
            ),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "1024\n"),
            ("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n"),
            ("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
        ];
        assert_eq!(read(&v1), (1024, 4.0));
    }

    #[test]
    fn a_name_may_hold_anything() {
        let stat = "7 (a) b) S 1 2 3 4 5 6 7 8 9 10 100 50 0 0 20 0 3 0 999 4096 2 0";
        let usage = Usage::parse(stat, 0).unwrap();
        assert_eq!((usage.threads, usage.virtual_bytes), (3, 4096));
        assert!(Usage::parse("7 (a) S 1", 0).is_none());
    }
}
