//! Finds the API server and the credentials for it: in kubeconfig files, or in the pod's service account.

use std::env;
use std::path::{Path, PathBuf};

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_http::{Proxy, Route, Target};
use quorate_server_base::failure::{Failure, warn};
use quorate_server_cli::usage;
use quorate_tls::{ClientOptions, Connector};
use url::Url;

use super::api_server::ApiServer;
use super::credentials::Credentials;
use super::exec_plugin::Plugin;
use super::kubeconfig_file::{Entry, File};
use super::oidc::Oidc;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const CA: &str = "certificate-authority";
const CERTIFICATE: &str = "client-certificate";
const KEY: &str = "client-key";
/// The characters to escape in the name of an `Impersonate-Extra-` header.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');

/// Looks at the flags, `KUBECONFIG`, the pod's environment and `~/.kube/config`, in that order.
pub(super) fn locate(flag: Option<&Path>, context: Option<&str>) -> Result<ApiServer, Failure> {
    let context = context.filter(|name| !name.is_empty());
    let listed = env::var_os("KUBECONFIG").filter(|list| !list.is_empty());
    let host = env::var("KUBERNETES_SERVICE_HOST").unwrap_or_default();
    let mut paths: Vec<PathBuf> = match (flag, listed) {
        (Some(path), _) => vec![path.to_owned()],
        (None, Some(list)) => env::split_paths(&list).collect(),
        (None, None) if !host.is_empty() && context.is_none() => {
            return in_cluster(&host).map_err(|why| invalid("the pod's service account", &why));
        }
        (None, None) => Vec::from_iter(env::home_dir().map(|home| home.join(".kube/config"))),
    };
    paths.retain(|path| flag.is_some() || path.exists());
    if paths.is_empty() {
        let why =
            "no kubeconfig found, and this is not a pod; pass --kubeconfig, or set KUBECONFIG";
        return Err(usage(why));
    }
    let files: Result<Vec<_>, _> = paths.into_iter().map(File::read).collect();
    let api = files.and_then(|files| api_server(&files, context));
    api.map_err(|why| invalid("the kubeconfig", &why))
}

fn invalid(what: &str, why: &str) -> Failure {
    usage(format!("cannot use {what} (invalid_argument): {why}"))
}

fn in_cluster(host: &str) -> Result<ApiServer, String> {
    let port = env::var("KUBERNETES_SERVICE_PORT").unwrap_or_else(|_| "443".to_owned());
    let server = if host.contains(':') {
        format!("https://[{host}]:{port}")
    } else {
        format!("https://{host}:{port}")
    };
    let directory = Path::new(SERVICE_ACCOUNT);
    let tls = Connector::new(&ClientOptions {
        ca: Some(directory.join("ca.crt")),
        ..ClientOptions::default()
    });
    let tls = tls.map_err(|error| format!("{error}, and automountServiceAccountToken"))?;
    Ok(ApiServer {
        url: server_url(&server)?,
        route: Route::Direct,
        tls,
        credentials: Credentials::TokenFile(directory.join("token"), None),
        impersonation: HeaderMap::new(),
    })
}

/// The API server of a context. The first file that defines a name or a setting takes precedence.
fn api_server(files: &[File], context: Option<&str>) -> Result<ApiServer, String> {
    let find = |kind: &str, name: &str| {
        let found = files.iter().find_map(|file| file.find(kind, name));
        found.ok_or_else(|| format!("it has no {kind} named {name:?}; see 'kubectl config view'"))
    };
    let context = context.or_else(|| {
        files
            .iter()
            .find_map(|file| file.root().text("current-context"))
    });
    let context = find(
        "context",
        context.ok_or("it has no current-context; pass --context")?,
    )?;
    let cluster = find("cluster", &context.child("cluster").scalar())?;
    let name = context.child("user").scalar();
    let user = find("user", &name).unwrap_or_else(|why| {
        if !name.is_empty() {
            warn(format_args!(
                "sending no credentials for the kubeconfig's context: {why}"
            ));
        }
        Entry::null()
    });
    let url = server_url(cluster.text("server").unwrap_or_default())?;
    // The error does not quote the URL, which may have a password.
    let route = match cluster.text("proxy-url") {
        Some(proxy) => Route::Through(
            Proxy::parse(proxy)
                .ok_or("proxy-url must be a URL with the scheme http, https or socks5")?,
        ),
        None => Route::Environment,
    };
    // As kubectl does, send no user's credentials in clear text.
    let (tls, credentials) = if url.scheme() == "https" {
        let credentials = credentials(&name, user, cluster)?;
        (connector(cluster, user, &credentials)?, credentials)
    } else {
        (Connector::default(), Credentials::None)
    };
    let credentials = match (
        credentials,
        Target::of(&url).and_then(|target| target.login),
    ) {
        (Credentials::None, Some(login)) => Credentials::Password(login),
        (credentials, _) => credentials,
    };
    Ok(ApiServer {
        url,
        route,
        tls,
        credentials,
        impersonation: impersonation(user)
            .ok_or("a setting of impersonation has a control character")?,
    })
}

/// Without a scheme, kubectl uses plain HTTP.
fn server_url(server: &str) -> Result<Url, &'static str> {
    let scheme = if server.contains("://") {
        ""
    } else {
        "http://"
    };
    let url = Url::parse(&format!("{scheme}{server}")).ok();
    let url = url.filter(|url| Target::of(url).is_some());
    url.ok_or("the API server's address must be a URL such as https://HOST:6443")
}

fn has_certificate(user: Entry<'_>) -> bool {
    user.is_inline(CERTIFICATE) || user.text(CERTIFICATE).is_some()
}

/// In kubectl's order of precedence.
fn credentials(name: &str, user: Entry<'_>, cluster: Entry<'_>) -> Result<Credentials, String> {
    let token = user.text("token").map(str::to_owned);
    let [username, password] = ["username", "password"].map(|key| user.child(key).scalar());
    Ok(
        match (
            user.path("tokenFile"),
            token,
            user.child("auth-provider").text("name"),
        ) {
            (Some(path), token, _) => Credentials::TokenFile(path, token),
            (None, Some(token), _) => Credentials::Token(token),
            _ if !username.is_empty() => Credentials::Password((username, password)),
            (.., Some("oidc")) => Credentials::Oidc(Box::new(Oidc::of(name, user)?)),
            (.., Some(provider)) => {
                return Err(format!(
                    "kubectl has no auth-provider {provider:?} either; use an exec plugin, such as \
                 gke-gcloud-auth-plugin or kubelogin"
                ));
            }
            _ if has_certificate(user) => Credentials::None,
            _ => match Plugin::of(user.child("exec"), cluster)? {
                Some(plugin) => Credentials::Plugin(Box::new(plugin)),
                None => Credentials::None,
            },
        },
    )
}

/// Files are named to the connector where possible, because it follows their rotation.
fn connector(
    cluster: Entry<'_>,
    user: Entry<'_>,
    credentials: &Credentials,
) -> Result<Connector, String> {
    let text = |error: quorate::Error| error.to_string();
    let with_files = |cert, key| -> Result<Connector, String> {
        let tls = Connector::new(&ClientOptions {
            ca: cluster.path(CA).filter(|_| !cluster.is_inline(CA)),
            cert,
            key,
            server_name: cluster.text("tls-server-name").map(str::to_owned),
            insecure_skip_verify: cluster.flag("insecure-skip-tls-verify"),
        })
        .map_err(text)?;
        if cluster.is_inline(CA) {
            return tls
                .with_ca_pem(&cluster.pem(CA)?.unwrap_or_default())
                .map_err(text);
        }
        Ok(tls)
    };
    let anonymous = with_files(None, None)?;
    if !has_certificate(user) {
        return Ok(anonymous);
    }
    let identified = if user.is_inline(CERTIFICATE) || user.is_inline(KEY) {
        let [cert, key] = [user.pem(CERTIFICATE)?, user.pem(KEY)?].map(Option::unwrap_or_default);
        anonymous
            .clone()
            .with_identity_pem(&cert, &key)
            .map_err(text)
    } else {
        with_files(user.path(CERTIFICATE), user.path(KEY))
    };
    match identified {
        // The API server, too, goes on to the token if the certificate has expired.
        Err(why) if !matches!(credentials, Credentials::None) => {
            warn(format_args!(
                "using only the user's other credentials: {why}"
            ));
            Ok(anonymous)
        }
        identified => identified,
    }
}

/// `None` if a value cannot be sent.
fn impersonation(user: Entry<'_>) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    let mut add = |name: &str, value: &str| {
        let name = HeaderName::try_from(format!("impersonate-{name}")).ok()?;
        headers
            .try_append(name, HeaderValue::from_bytes(value.as_bytes()).ok()?)
            .ok()
    };
    for (name, key) in [("user", "as"), ("uid", "as-uid")] {
        if let Some(value) = user.text(key) {
            add(name, value)?;
        }
    }
    for group in user.list("as-groups") {
        add("group", &group.scalar())?;
    }
    let extra = user.child("as-user-extra");
    for key in extra.keys() {
        for value in extra.list(key) {
            add(
                &format!("extra-{}", utf8_percent_encode(key, ESCAPED)),
                &value.scalar(),
            )?;
        }
    }
    Some(headers)
}
