//! A server whose store has a flipped bit does not start, and says what to do.

use anyhow::{Context, Result, ensure};
use quorate_tests::server::Server;

#[tokio::test]
async fn a_flipped_bit_stops_the_server_with_the_file_and_the_next_step() -> Result<()> {
    let mut server = Server::start()?;
    server.command("put account balance=100;").await?;
    server.terminate()?;
    let path = server.data_directory().join("store/store.redb");
    let mut file = std::fs::read(&path)?;
    let offset = file.windows(4).position(|bytes| bytes == b"100;");
    file[offset.context("the value is not in the store")?] = b'9';
    std::fs::write(&path, &file)?;

    ensure!(server.restart().is_err(), "it serves the damaged store");
    let log = server.log();
    assert_eq!(server.until_ended()?.code(), Some(5), "{log}");
    let damaged = format!("the store is damaged: {}", path.display());
    assert!(log.contains(&damaged) && log.contains("--join"), "{log}");
    assert!(std::fs::read(&path)? == file, "the file was changed");
    Ok(())
}
