//! The options for TLS and authentication, and how the environment completes them.

use std::path::PathBuf;

use quorate_tls::ClientOptions;
use quorate_types::{Error, input};
use secrecy::{ExposeSecret, SecretString};

use crate::Builder;

/// The options as the program or the environment gives them. An empty value unsets an option.
#[derive(Clone, Debug, Default)]
pub(crate) struct Security {
    tls_ca: Option<PathBuf>,
    tls_cert: Option<PathBuf>,
    tls_key: Option<PathBuf>,
    tls_server_name: Option<String>,
    credentials: Option<PathBuf>,
    pub(crate) backup_credentials: Option<PathBuf>,
    user: Option<String>,
    password: Option<SecretString>,
    password_file: Option<PathBuf>,
    token: Option<SecretString>,
    ignores_variables: bool,
    skips_verification: bool,
}

/// How the client authenticates, apart from its certificate.
#[derive(Clone, Debug, Default)]
pub(crate) enum Authentication {
    #[default]
    None,
    Token(SecretString),
    Password(String, Password),
}

#[derive(Clone, Debug)]
pub(crate) enum Password {
    Given(SecretString),
    File(PathBuf),
}

/// Each option that the program does not set is read from its `QUORATE_*` variable, such as `QUORATE_TLS_CA`, also if the
/// program names its endpoints. An empty value means none, whatever the variable says. Any TLS option, or one `https://`
/// endpoint, turns TLS on for all servers.
impl Builder {
    /// A PEM file with the CAs that sign the servers' certificates. Default: the system's roots. Like the other PEM files,
    /// it is read again when it has changed.
    pub fn tls_ca(mut self, file: impl Into<PathBuf>) -> Self {
        self.security.tls_ca = Some(file.into());
        self
    }

    /// A PEM file with the client's certificate, for mutual TLS. Without a password or token, its common name is the user.
    pub fn tls_cert(mut self, file: impl Into<PathBuf>) -> Self {
        self.security.tls_cert = Some(file.into());
        self
    }

    /// A PEM file with the private key of [`tls_cert`](Self::tls_cert).
    pub fn tls_key(mut self, file: impl Into<PathBuf>) -> Self {
        self.security.tls_key = Some(file.into());
        self
    }

    /// The name that the servers' certificates must have. Default: the host of each address.
    pub fn tls_server_name(mut self, name: impl Into<String>) -> Self {
        self.security.tls_server_name = Some(name.into());
        self
    }

    /// One PEM file with a key, its certificate and the CA: the default of [`tls_key`](Self::tls_key),
    /// [`tls_cert`](Self::tls_cert) and [`tls_ca`](Self::tls_ca).
    pub fn credentials(mut self, file: impl Into<PathBuf>) -> Self {
        self.security.credentials = Some(file.into());
        self
    }

    /// The user to log in as, with a [`password`](Self::password) or a [`password_file`](Self::password_file). The client
    /// logs in when it first needs to, and again when its token expires.
    pub fn user(mut self, name: impl Into<String>) -> Self {
        self.security.user = Some(name.into());
        self
    }

    /// The user's password.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.security.password = Some(password.into().into());
        self
    }

    /// A file with the user's password, which may end with a line break. It is read again for each login.
    pub fn password_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.security.password_file = Some(file.into());
        self
    }

    /// A JWT to send instead of logging in. The client cannot renew it.
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.security.token = Some(token.into().into());
        self
    }

    /// Accepts any server certificate, for etcd's `--discovery-insecure-skip-tls-verify`.
    #[doc(hidden)]
    pub fn skip_tls_verification(mut self) -> Self {
        self.security.skips_verification = true;
        self
    }

    /// For a client of another cluster than the one that the environment has credentials for.
    #[doc(hidden)]
    pub fn ignore_security_variables(mut self) -> Self {
        self.security.ignores_variables = true;
        self
    }
}

impl Security {
    /// The TLS options, if there are any, and the way to authenticate. `variable` reads the environment.
    pub(crate) fn resolve(
        self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<(Option<ClientOptions>, Authentication), Error> {
        let environment = if self.ignores_variables {
            Self::default()
        } else {
            Self::from_variables(variable)
        };
        let tls = self.tls(&environment);
        let files = tls.iter().flat_map(|tls| [&tls.ca, &tls.cert, &tls.key]);
        check_paths(files.flatten())?;
        Ok((tls, self.authentication(environment)?))
    }

    /// The credentials file of the backup cluster, if it has one.
    pub(crate) fn backup_credentials(
        &self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<PathBuf>, Error> {
        let environment =
            variable("QUORATE_BACKUP_CREDENTIALS").filter(|_| !self.ignores_variables);
        let environment = environment.map(|text| PathBuf::from(input::trim(&text)));
        let file = self.backup_credentials.clone().or(environment);
        check_paths(file.iter())?;
        Ok(file.filter(|file| !file.as_os_str().is_empty()))
    }

    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        let text = |name| trimmed(variable(name));
        let path = |name| text(name).map(PathBuf::from);
        Self {
            tls_ca: path("QUORATE_TLS_CA"),
            tls_cert: path("QUORATE_TLS_CERT"),
            tls_key: path("QUORATE_TLS_KEY"),
            tls_server_name: text("QUORATE_TLS_SERVER_NAME"),
            credentials: path("QUORATE_CREDENTIALS"),
            user: text("QUORATE_USER"),
            // Quotes and spaces may be part of a password.
            password: variable("QUORATE_PASSWORD")
                .map(|text| without_line_break(&text).into())
                .filter(is_set),
            password_file: path("QUORATE_PASSWORD_FILE"),
            token: text("QUORATE_TOKEN").map(SecretString::from),
            ..Self::default()
        }
    }

    fn tls(&self, environment: &Self) -> Option<ClientOptions> {
        let file = |option: fn(&Self) -> &Option<PathBuf>| {
            let candidates = [
                option(self),
                &self.credentials,
                option(environment),
                &environment.credentials,
            ];
            let first = candidates.into_iter().find_map(Clone::clone);
            first.filter(|file| !file.as_os_str().is_empty())
        };
        let server_name = self.tls_server_name.as_ref();
        let options = ClientOptions {
            ca: file(|options| &options.tls_ca),
            cert: file(|options| &options.tls_cert),
            key: file(|options| &options.tls_key),
            server_name: server_name
                .or(environment.tls_server_name.as_ref())
                .map(|name| input::trim(name).to_owned())
                .filter(|name| !name.is_empty()),
            insecure_skip_verify: self.skips_verification,
        };
        (options != ClientOptions::default()).then_some(options)
    }

    /// The environment completes the program's way to authenticate, and never competes with it.
    fn authentication(self, mut environment: Self) -> Result<Authentication, Error> {
        let has_password = self.password.is_some() || self.password_file.is_some();
        let is_anonymous = self.user.as_ref().is_some_and(String::is_empty);
        let has_token = self.token.as_ref().is_some_and(is_set);
        if has_password || self.user.is_some() {
            environment.token = None;
        }
        if has_password || is_anonymous || has_token {
            (environment.password, environment.password_file) = (None, None);
        }
        if has_token {
            environment.user = None;
        }
        let user = self.user.or(environment.user);
        let user = user.filter(|user| !user.is_empty());
        let token = self.token.or(environment.token).filter(is_set);
        let file = self.password_file.or(environment.password_file);
        let password = match (
            self.password.or(environment.password).filter(is_set),
            file.filter(|file| !file.as_os_str().is_empty()),
        ) {
            (Some(_), Some(_)) => {
                return invalid(
                    "both password (QUORATE_PASSWORD) and password_file (QUORATE_PASSWORD_FILE) are set; set one of them",
                );
            }
            (password, file) => password.map(Password::Given).or(file.map(Password::File)),
        };
        match (user, password, token) {
            (None, None, None) => Ok(Authentication::None),
            (None, None, Some(token)) => Ok(Authentication::Token(token)),
            (Some(user), Some(password), None) => Ok(Authentication::Password(user, password)),
            (_, _, Some(_)) => invalid(
                "both a token (QUORATE_TOKEN) and a user or password (QUORATE_USER) are set; set one of them",
            ),
            // The name is left out, since it may be etcdctl's `user:password`.
            (Some(_), None, None) => invalid(
                "the user has no password; set password or password_file (QUORATE_PASSWORD, QUORATE_PASSWORD_FILE)",
            ),
            (None, Some(_), None) => {
                invalid("a password is set without a user; set user (QUORATE_USER)")
            }
        }
    }
}

/// Rejects PEM contents given as a path, since the error about a missing file would contain the private key.
fn check_paths<'a>(mut files: impl Iterator<Item = &'a PathBuf>) -> Result<(), Error> {
    if files.any(|file| file.to_string_lossy().contains("-----BEGIN")) {
        return invalid("the TLS options take the path of a PEM file, not its contents");
    }
    Ok(())
}

/// A variable's value without quotes and spaces, unless that leaves nothing.
pub(crate) fn trimmed(value: Option<String>) -> Option<String> {
    Some(input::trim(&value?).to_owned()).filter(|value| !value.is_empty())
}

fn is_set(secret: &SecretString) -> bool {
    !secret.expose_secret().is_empty()
}

/// A password without the line break that editors and `echo` add.
pub(crate) fn without_line_break(text: &str) -> &str {
    text.trim_end_matches(['\r', '\n'])
}

fn invalid<T>(message: &str) -> Result<T, Error> {
    Err(Error::invalid(message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Client;

    /// The TLS files and authentication that a builder and these `NAME=value` variables resolve to, or the error.
    fn resolved(builder: Builder, variables: &str) -> String {
        let variable = |name: &str| {
            let mut all = variables.split(' ').filter_map(|one| one.split_once('='));
            let (_, value) = all.find(|(key, _)| format!("QUORATE_{key}") == name)?;
            Some(value.to_owned())
        };
        let (tls, authentication) = match builder.security.resolve(variable) {
            Ok(resolved) => resolved,
            Err(error) => return error.to_string(),
        };
        let files = tls.map_or("plain".to_owned(), |tls| {
            let files = [tls.ca, tls.cert, tls.key];
            let names = files.map(|file| file.unwrap_or_default().display().to_string());
            names.join(",")
        });
        match authentication {
            Authentication::None => files,
            Authentication::Token(token) => format!("{files} token {}", token.expose_secret()),
            Authentication::Password(user, Password::Given(password)) => {
                format!("{files} {user}:{}", password.expose_secret())
            }
            Authentication::Password(user, Password::File(file)) => {
                format!("{files} {user}<{}", file.display())
            }
        }
    }

    #[test]
    fn the_program_wins_over_the_environment() {
        let new = Client::builder;
        let login = "USER=u PASSWORD='p'";
        for (builder, variables, expected) in [
            (new(), "TLS_CA= USER= PASSWORD=", "plain"),
            (new().endpoints(["a:1"]), "CREDENTIALS=e", "e,e,e"),
            (new(), "CREDENTIALS=e TLS_CA=ca", "ca,e,e"),
            (new().credentials("c"), "TLS_CERT=e TLS_KEY=e", "c,c,c"),
            (new().credentials("c").tls_ca("ca"), "", "ca,c,c"),
            (new().credentials(""), "CREDENTIALS=e TLS_CA=e", "plain"),
            (new(), "TLS_SERVER_NAME=n", ",,"),
            (new(), login, "plain u:'p'"),
            (new().user("me"), "PASSWORD=p TOKEN=t", "plain me:p"),
            (new().password_file("f"), login, "plain u<f"),
            (new().token("t"), login, "plain token t"),
            (new().user(""), login, "plain"),
            (new().ignore_security_variables(), login, "plain"),
        ] {
            assert_eq!(resolved(builder, variables), expected, "{variables}");
        }
    }

    #[test]
    fn contradictions_are_errors_without_the_secret() {
        for (variables, expected) in [
            ("USER=u:s3cret", "has no password"),
            ("TLS_KEY=-----BEGIN-s3cret", "path of a PEM file"),
            ("PASSWORD=s3cret", "without a user"),
            ("USER=u PASSWORD=s3cret PASSWORD_FILE=f", "both password"),
            ("USER=u PASSWORD=s3cret TOKEN=s3cret", "both a token"),
        ] {
            let error = resolved(Client::builder(), variables);
            assert!(error.contains(expected), "{error}");
            assert!(!error.contains("s3cret"), "{error}");
        }
    }

    #[test]
    fn debug_output_has_no_secret() {
        let builder = Client::builder().password("s3cret").token("s3cret");
        assert!(!format!("{builder:?}").contains("s3cret"));
    }
}
