//! Whether a member that serves has also finished starting, read from its metrics.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

/// Fails unless the member has a slot table, and the newest cluster version that it supports, up to `max_version`.
pub(crate) fn check(metrics_address: &str, max_version: u32) -> Result<()> {
    let mut stream = TcpStream::connect(metrics_address)?;
    stream.set_read_timeout(Some(SCRAPE_TIMEOUT))?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics)?;
    check_metrics(&metrics, max_version)
}

fn check_metrics(metrics: &str, max_version: u32) -> Result<()> {
    let number_after = |prefix: &str| -> Result<u32> {
        let (_, rest) = metrics
            .split_once(prefix)
            .with_context(|| format!("no {prefix:?} in the metrics"))?;
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next();
        Ok(digits.unwrap_or_default().parse()?)
    };
    let epoch = number_after("\nquorate_registry_table_epoch ")?;
    ensure!(epoch > 0, "no slot table");
    let expected = number_after("max_cluster_version=\"")?.min(max_version);
    let version = number_after("\nquorate_cluster_version ")?;
    ensure!(
        version >= expected,
        "the cluster version is {version}, not {expected}"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_needs_a_slot_table_and_the_version_that_is_allowed() {
        let metrics = |epoch: u32, version: u32| {
            format!(
                "quorate_build_info{{max_cluster_version=\"4\"}} 1\n\
                 quorate_registry_table_epoch {epoch}\nquorate_cluster_version {version}\n"
            )
        };
        assert!(check_metrics(&metrics(1, 4), u32::MAX).is_ok());
        assert!(check_metrics(&metrics(1, 2), 2).is_ok());
        assert!(check_metrics(&metrics(1, 2), u32::MAX).is_err());
        assert!(check_metrics(&metrics(0, 4), u32::MAX).is_err());
        assert!(check_metrics("", 0).is_err());
    }
}
