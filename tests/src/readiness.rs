//! Whether a member that serves has also finished starting, read from its metrics.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Result, ensure};

const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

/// Fails unless the member has a slot table.
pub(crate) fn check(metrics_address: &str) -> Result<()> {
    let mut stream = TcpStream::connect(metrics_address)?;
    stream.set_read_timeout(Some(SCRAPE_TIMEOUT))?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics)?;
    let epoch =
        (metrics.lines()).find_map(|line| line.strip_prefix("quorate_registry_table_epoch "));
    ensure!(epoch.is_some_and(|epoch| epoch != "0"), "no slot table");
    Ok(())
}
