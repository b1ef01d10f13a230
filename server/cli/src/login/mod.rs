//! `quorate login` and `quorate logout`: single sign-on in a browser, with a redirect to loopback (RFC 8252).

mod callback;
pub(super) mod saved;

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use clap::Args;
use http::Method;
use quorate_http::{Client, Request, Route};
use quorate_server_base::address::confidential_url;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::readable;
use quorate_tls::Connector;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use url::Url;

use self::callback::Callback;
use super::output::Printer;
use super::reach::no_server;
use super::{Connection, Ending, With, failed, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate login --endpoints quorate.example.com:2379 --tls-ca ca.pem
      Later commands with the same endpoints and TLS options use this login
  quorate login --no-browser
      On a remote host, after connecting with 'ssh -L 8379:127.0.0.1:8379'";

const FINISH: &str = "login/sso/finish";
/// How long the person may take at the provider.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(600);
/// Added to the request timeout, since the server waits for the provider.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Args, Debug)]
pub struct LoginArguments {
    /// Only print the provider's address. Otherwise the program in BROWSER, or the system's browser, opens it too
    #[arg(long)]
    no_browser: bool,
    /// Port of http://127.0.0.1:PORT/callback, to which the provider redirects the browser; 0 takes a free one
    #[arg(long, value_name = "PORT", default_value = "8379")]
    callback_port: u16,
    /// Host in that address. Entra ID's portal accepts only localhost
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1", value_parser = ["127.0.0.1", "localhost"], ignore_case = true)]
    callback_host: String,
}

#[derive(Deserialize)]
struct Begun {
    url: String,
    state: String,
    verifier: String,
}

#[derive(Deserialize)]
struct Finished {
    user: String,
    token: String,
    ttl_ms: u64,
}

pub(super) async fn log_in(command: With<LoginArguments>) -> Ending<()> {
    let (arguments, connection) = (command.arguments, command.connection);
    let callback = Callback::listen(arguments.callback_port).await?;
    let redirect_uri = callback.uri(&arguments.callback_host.to_lowercase());
    let request = json!({"redirect_uri": redirect_uri});
    let begun: Begun = post(&connection, "login/sso/begin", None, request).await?;
    // A browser is not given a file or another program's scheme.
    let url = confidential_url(&begun.url)
        .map_err(|why| failed(format!("the provider's address is invalid: {why}")))?;
    let _ = writeln!(
        std::io::stderr(),
        "To log in, open this address in a browser:\n{url}"
    );
    if !arguments.no_browser {
        open_browser(&url);
    }
    let code = tokio::time::timeout(BROWSER_TIMEOUT, callback.code(begun.state)).await;
    let code = code.map_err(|_| {
        failed(format!(
            "no login within {BROWSER_TIMEOUT:?}; run the command again"
        ))
    })??;
    let grant = json!({"code": code, "verifier": begun.verifier, "redirect_uri": redirect_uri});
    let finished: Finished = post(&connection, FINISH, None, grant).await?;
    let (user, ttl_ms) = (finished.user, finished.ttl_ms);
    saved::save(&connection, finished.token, ttl_ms)?;
    if connection.security.names_a_user() {
        warn("other commands ignore this login while a user or QUORATE_TOKEN is set");
    }
    let sentence = format!(
        "Logged in as {user} for {}",
        readable::duration(Duration::from_millis(ttl_ms))
    );
    Printer::new(connection.output).step(&[&sentence], &json!({"user": user, "ttl_ms": ttl_ms}))
}

pub(super) async fn log_out(connection: &Connection) -> Ending<()> {
    if let Some(token) = saved::token(connection) {
        let ended = post::<Value>(connection, "logout", Some(&token), json!({})).await;
        ended.map_err(|failure| {
            Failure::new(
                failure.exit(),
                format!("you are still logged in: {failure}"),
            )
        })?;
    }
    let removed = saved::remove(connection)?;
    let sentence = if removed {
        "Logged out"
    } else {
        "No login is saved for these endpoints"
    };
    Printer::new(connection.output).step(&[sentence], &json!({"removed": removed}))
}

/// Sends a request to the first server that is available.
async fn post<T: DeserializeOwned>(
    connection: &Connection,
    route: &str,
    token: Option<&str>,
    body: Value,
) -> Result<T, Failure> {
    let mut failure = no_server("no endpoint given");
    let tls =
        Connector::new(&connection.security.tls()).map_err(|error| no_server(error.message()))?;
    let client = Client::new(tls, Route::Direct);
    for origin in saved::origins(connection) {
        let url = Url::parse(&format!("{origin}/v1/{route}"));
        let url = url.map_err(|_| usage("a login needs --endpoints in the form HOST:PORT"))?;
        let timeout = connection.request_timeout.saturating_add(PROVIDER_TIMEOUT);
        let mut request = Request::new(Method::POST, &url)
            .json(&body)
            .timeout(timeout);
        if let Some(token) = token {
            request = request.header("authorization", &format!("Bearer {token}"));
        }
        let (status, response) = match client.send(&request).await {
            Ok(response) => (response.status, response.json()),
            Err(why) => {
                failure = no_server(&format!("{origin}: {why}"));
                continue;
            }
        };
        let why = match response["message"].as_str() {
            Some(message) => message.to_owned(),
            None => format!("unexpected response with HTTP status {status}"),
        };
        let direction = if token.is_some() { "out" } else { "in" };
        let why = format!("cannot log {direction} at {origin}: {why}");
        if status.is_success() {
            return serde_json::from_value(response).map_err(|_| failed(why));
        }
        if !status.is_server_error() {
            return Err(failed(why));
        }
        failure = Failure::new(Exit::Unavailable, why);
        // The member has spent the code, so another one could only report that.
        if route == FINISH {
            break;
        }
    }
    Err(failure)
}

/// The address is printed too, so a failure does no harm.
fn open_browser(url: &Url) {
    let system = if cfg!(target_os = "macos") {
        "open"
    } else {
        "xdg-open"
    };
    let chosen = std::env::var_os("BROWSER").filter(|program| !program.is_empty());
    let mut browser = Command::new(chosen.unwrap_or_else(|| system.into()));
    browser.arg(url.as_str()).stdin(Stdio::null());
    let _ = browser.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
}
