//! Members renew their own certificates, and follow the replacement of the CA.

use std::fs;

use super::*;

/// Waits until the member's certificate of this moment has expired.
async fn until_expired(server: &Server) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let copy = path(directory.path(), "copy");
    fs::copy(file(server, "tls/member.pem"), &copy)?;
    eventually(async || {
        let check = output(Command::new("openssl").args(["x509", "-checkend", "0", "-in", &copy]));
        ensure!(check.is_err());
        Ok(())
    })
    .await
}

#[tokio::test]
#[ignore = "needs openssl: make test-tools"]
async fn certificates_are_renewed_without_a_quorum_and_after_their_expiry() -> Result<()> {
    let short = ["--cert-lifetime", "5s"];
    let one = start(&[&["--secure"], &short[..]].concat())?;
    let mut two = join(&one, "two", &short)?;
    until_voters(&one, 2).await?;
    two.kill();
    until_expired(&two).await?;
    until_expired(&one).await?;
    run(&one, "services")?;

    let named = "services --tls-server-name registry.example";
    two.add_flags(&[
        "--tls-san",
        "Registry.Example",
        "--advertise-client",
        "https://two.example:2379",
    ]);
    two.restart()?;
    run(&two, named)?;
    run(&two, "services --tls-server-name two.example")?;
    assert_fails(run(&one, named), "registry.example");
    eventually(async || run(&two, "put key value")).await?;
    Ok(())
}

#[tokio::test]
async fn the_ca_is_replaced_in_three_steps() -> Result<()> {
    let mut one = start(&["--secure"])?;
    let _two = join(&one, "two", &[])?;
    let mut three = join(&one, "three", &[])?;
    until_voters(&one, 3).await?;
    let directory = tempfile::tempdir()?;
    let [old, new] = ["old", "new"].map(|name| path(directory.path(), name));
    let token = run(&one, "token create")?;
    assert_fails(run(&one, "cert ca switch"), "cert ca add");

    three.kill();
    run(&one, "cert ca add")?;
    run(&one, &format!("cert issue --service shop --out {old}"))?;
    assert_fails(run(&one, "cert ca drop"), "cert ca switch");
    assert_fails(run(&one, "cert ca switch"), "\"three\" is down");
    three.restart()?;
    eventually(async || run(&one, "cert ca switch")).await?;
    run(&one, &format!("cert issue --service shop --out {new}"))?;
    assert_eq!(run(&one, "token list --output json")?, "[]");
    run_as(&old, &one, "services")?;
    run_as(&new, &three, "services")?;

    eventually(async || run(&one, "cert ca drop")).await?;
    for server in [&one, &three] {
        eventually(async || {
            ensure!(run_as(&old, server, "services").is_err());
            run_as(&new, server, "services")
        })
        .await?;
    }
    let listed = eventually(async || one.command("cert list").await).await?;
    assert!(
        listed[0]["revoked"] == true && listed[1]["revoked"] == false,
        "{listed}"
    );
    one.restart()?;
    three.restart()?;
    until_voters(&one, 3).await?;
    let log = failed_start(&mut Server::prepare_stopped(&[])?, &["--join", &token])?;
    assert!(log.contains("the CA was replaced"), "{log}");
    Ok(())
}
