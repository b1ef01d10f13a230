//! One client with two secure clusters, each with a CA of its own.

use quorate::Registration;
use quorate_tests::cluster::PATIENCE;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_presents_each_cluster_its_own_credentials() -> Result<()> {
    let (mut primary, standby) = (start(&["--secure"])?, start(&["--secure"])?);
    run(&standby, "standby demote")?;
    let builder = primary.credentials().client(primary.address());
    let builder = builder
        .backup_endpoints([standby.address()])
        .request_timeout(PATIENCE);

    // A standby that rejects the client costs it nothing in the primary.
    let rejected = builder.clone().build()?;
    let _first = rejected.register(Registration::new("web", "h:1")).await?;
    rejected.put("key", "primary").await?;

    let client = builder
        .backup_credentials(file(&standby, "root.pem"))
        .build()?;
    client.put("key", "primary").await?;
    primary.kill();
    let _second = client.register(Registration::new("web", "h:2")).await?;
    assert!(run(&standby, "instances web")?.contains("h:2"));
    run(&standby, "standby promote")?;
    client.put("key", "standby").await?;
    assert_eq!(run(&standby, "get key")?, "standby");
    Ok(())
}
