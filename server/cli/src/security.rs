//! The flags for TLS and authentication. Secrets come from a prompt, stdin, a file or a variable, never from a flag.

mod packaged;

use std::ffi::OsStr;
use std::io::{IsTerminal, stdin};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use quorate::{Builder, Error, ErrorCode};
use quorate_tls::ClientOptions;
use quorate_types::input::{self, text};

/// The settings that only a variable can hold.
pub(super) const SECRET_SETTINGS: [&str; 2] = ["password", "token"];

#[derive(Args, Clone, Debug)]
#[group(id = "connection-security")]
pub struct Security {
    /// PEM file with a key, its certificate and the CA; the default of --tls-key, --tls-cert and --tls-ca
    #[arg(
        id = "connection-credentials",
        long = "credentials",
        global = true,
        env = "QUORATE_CREDENTIALS",
        value_name = "FILE", value_parser = path()
    )]
    credentials: Option<PathBuf>,
    /// PEM file with the CAs that sign the servers' certificates. Any TLS option turns TLS on; an https:// endpoint
    /// alone trusts the system's roots
    #[arg(
        id = "connection-tls-ca",
        long = "tls-ca",
        global = true,
        env = "QUORATE_TLS_CA",
        value_name = "FILE", value_parser = path()
    )]
    tls_ca: Option<PathBuf>,
    /// PEM file with the client certificate, for mutual TLS
    #[arg(
        id = "connection-tls-cert",
        long = "tls-cert",
        global = true,
        env = "QUORATE_TLS_CERT",
        value_name = "FILE", value_parser = path()
    )]
    tls_cert: Option<PathBuf>,
    /// PEM file with the private key of the client certificate
    #[arg(
        id = "connection-tls-key",
        long = "tls-key",
        global = true,
        env = "QUORATE_TLS_KEY",
        value_name = "FILE", value_parser = path()
    )]
    tls_key: Option<PathBuf>,
    /// Name that the servers' certificates must have, instead of the host of each address
    #[arg(
        id = "connection-tls-server-name",
        long = "tls-server-name",
        global = true,
        env = "QUORATE_TLS_SERVER_NAME",
        value_name = "NAME"
    )]
    tls_server_name: Option<String>,
    /// User to log in as. The password comes from --password-file, QUORATE_PASSWORD or a prompt. To send a JWT instead,
    /// set QUORATE_TOKEN
    #[arg(
        id = "connection-user",
        long = "user",
        global = true,
        env = "QUORATE_USER",
        hide_env_values = true,
        value_name = "NAME"
    )]
    user: Option<String>,
    /// File with the user's password, or - for the first line of stdin
    #[arg(
        id = "connection-password-file",
        long = "password-file",
        global = true,
        env = "QUORATE_PASSWORD_FILE",
        value_name = "FILE", value_parser = path()
    )]
    password_file: Option<PathBuf>,
}

impl Security {
    /// The TLS options with the SDK's precedence, for a program that connects in this one's place.
    pub fn tls(&self) -> ClientOptions {
        let file = |own: &Option<PathBuf>, variable| {
            let from_flag = flag(own, variable).or(flag(&self.credentials, "QUORATE_CREDENTIALS"));
            let is_set = |file: &&PathBuf| !file.as_os_str().is_empty();
            let from_variable = own.as_ref().filter(is_set).or(self.credentials.as_ref());
            from_flag.or(from_variable).filter(is_set).cloned()
        };
        let server_name = self.tls_server_name.as_deref().map(input::trim);
        ClientOptions {
            ca: file(&self.tls_ca, "QUORATE_TLS_CA"),
            cert: file(&self.tls_cert, "QUORATE_TLS_CERT"),
            key: file(&self.tls_key, "QUORATE_TLS_KEY"),
            server_name: server_name
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
            insecure_skip_verify: false,
        }
    }

    /// The `authorization` header with the user's password or the token, for such a program.
    pub fn authorization(&self) -> Result<Option<String>, Error> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let Some(user) = self.user.as_deref().filter(|user| !user.is_empty()) else {
            let token = variable("QUORATE_TOKEN");
            return Ok(token.map(|token| format!("Bearer {}", input::trim(&token))));
        };
        let file = self.password_file.as_ref();
        // Stdin and the prompt may have been used for this command's own login.
        let password = match file.filter(|file| !matches!(file.to_str(), Some("" | "-"))) {
            Some(file) => quorate_server_config::open(file)
                .and_then(text::secret)
                .map_err(|error| invalid(format!("cannot read {}: {error}", file.display())))?,
            None => variable("QUORATE_PASSWORD").ok_or_else(|| {
                invalid("Envoy needs the password in QUORATE_PASSWORD or in a --password-file")
            })?,
        };
        let pair = format!(
            "{}:{}",
            input::trim(user),
            password.trim_end_matches(['\r', '\n'])
        );
        Ok(Some(format!("Basic {}", STANDARD.encode(pair))))
    }

    /// Whether a flag or a variable gives a user or a token. An empty `--user` gives the anonymous one.
    pub(super) fn names_a_user(&self) -> bool {
        let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        flag(&self.user, "QUORATE_USER").is_some()
            || is_set("QUORATE_USER")
            || is_set("QUORATE_TOKEN")
    }

    /// The flags as variables, for a child process. A password from stdin or a prompt is not among them.
    pub(super) fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = Vec::from_iter(file_variable(&self.credentials, "QUORATE_CREDENTIALS"));
        let has_credentials = !variables.is_empty();
        for (file, name) in [
            (&self.tls_ca, "QUORATE_TLS_CA"),
            (&self.tls_cert, "QUORATE_TLS_CERT"),
            (&self.tls_key, "QUORATE_TLS_KEY"),
        ] {
            // --credentials wins over an inherited variable.
            let unset = has_credentials.then(|| (name, String::new()));
            variables.extend(file_variable(file, name).or(unset));
        }
        let password_file = self.password_file.clone();
        let password_file = password_file.filter(|file| file.as_os_str() != "-");
        variables.extend(file_variable(&password_file, "QUORATE_PASSWORD_FILE"));
        for (value, name) in [
            (&self.tls_server_name, "QUORATE_TLS_SERVER_NAME"),
            (&self.user, "QUORATE_USER"),
        ] {
            variables.extend(value.clone().map(|value| (name, value)));
        }
        variables
    }

    /// Sets the options of the flags; may prompt for the password.
    pub(super) fn apply(&self, mut builder: Builder) -> Result<Builder, Error> {
        if let Some(file) = flag(&self.credentials, "QUORATE_CREDENTIALS") {
            builder = builder.credentials(file);
        }
        if let Some(file) = flag(&self.tls_ca, "QUORATE_TLS_CA") {
            builder = builder.tls_ca(file);
        }
        if let Some(file) = flag(&self.tls_cert, "QUORATE_TLS_CERT") {
            builder = builder.tls_cert(file);
        }
        if let Some(file) = flag(&self.tls_key, "QUORATE_TLS_KEY") {
            builder = builder.tls_key(file);
        }
        if let Some(name) = &self.tls_server_name {
            builder = builder.tls_server_name(name);
        }
        if let Some(user) = flag(&self.user, "QUORATE_USER") {
            builder = builder.user(user);
        }
        let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let user = self.user.as_deref().filter(|user| !user.is_empty());
        Ok(match (&self.password_file, user) {
            (Some(file), _) if file.as_os_str() == "-" => builder.password(read_stdin()?),
            (None, Some(user)) if !is_set("QUORATE_PASSWORD") => builder.password(prompt(user)?),
            _ => match flag(&self.password_file, "QUORATE_PASSWORD_FILE") {
                Some(file) => builder.password_file(file),
                None => builder,
            },
        })
    }
}

/// Unlike clap's own parser, it accepts the empty path, which unsets the option.
pub(super) fn path() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().map(PathBuf::from)
}

/// An option's value, unless it comes from its variable. The SDK reads those itself, and lets any flag win over them:
/// `--credentials` over `QUORATE_TLS_CERT`, for example.
fn flag<'a, T: AsRef<OsStr>>(value: &'a Option<T>, variable: &str) -> Option<&'a T> {
    let from_variable = std::env::var_os(variable);
    let value = value.as_ref();
    value.filter(|value| Some(value.as_ref()) != from_variable.as_deref())
}

/// A flag's file as its variable. The path is absolute, because a script may change its directory.
pub(super) fn file_variable(
    file: &Option<PathBuf>,
    variable: &'static str,
) -> Option<(&'static str, String)> {
    let file = flag(file, variable)?;
    let file = std::path::absolute(file).unwrap_or_else(|_| file.clone());
    Some((variable, file.to_string_lossy().into_owned()))
}

/// Reads no further than the line, so that the rest is left for a value or a wrapped command.
fn read_stdin() -> Result<String, Error> {
    let descriptor = std::os::fd::AsFd::as_fd(&stdin()).try_clone_to_owned();
    let unbuffered = descriptor.map(std::fs::File::from);
    let line = unbuffered.map_err(|error| error.to_string());
    line.and_then(text::first_line)
        .map_err(|why| invalid(format!("cannot read the password from stdin: {why}")))
}

fn prompt(user: &str) -> Result<String, Error> {
    if user.contains(':') {
        return Err(invalid(
            "--user takes only a name; pass the password in QUORATE_PASSWORD or --password-file",
        ));
    }
    if !stdin().is_terminal() {
        return Err(invalid(
            "the user has no password; set QUORATE_PASSWORD or --password-file",
        ));
    }
    let prompt = format!("Password of {}: ", input::trim(user).escape_debug());
    rpassword::prompt_password(prompt)
        .map_err(|error| invalid(format!("cannot read the password: {error}")))
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(ErrorCode::InvalidArgument, message)
}
