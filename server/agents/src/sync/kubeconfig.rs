//! Finds the API server and the credentials for it: in kubeconfig files, or in the pod's service account.

use std::env;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use quorate_server_base::failure::{Exit, Failure};
use quorate_server_cli::input_file::read_text;
use quorate_tls::{ClientOptions, Connector};
use yaml_rust2::{Yaml, YamlLoader};

use super::api_server::ApiServer;
use super::credentials::{Plugin, Token};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const MAX_FILE_BYTES: usize = 8 << 20;

/// Looks at the flags, `KUBECONFIG`, the pod's environment and `~/.kube/config`, in that order.
pub(super) fn locate(flag: Option<&Path>, context: Option<&str>) -> Result<ApiServer, Failure> {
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
        return Err(Failure::new(Exit::Usage, why));
    }
    let files: Result<_, _> = paths.into_iter().map(read).collect();
    Files(files?)
        .api_server(context)
        .map_err(|why| invalid("the kubeconfig", &why))
}

fn invalid(what: &str, why: &str) -> Failure {
    Failure::new(
        Exit::Usage,
        format!("cannot use {what} (invalid_argument): {why}"),
    )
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
    ApiServer::new(&server, tls, Some(Token::File(directory.join("token"))))
}

fn read(path: PathBuf) -> Result<(PathBuf, Yaml), Failure> {
    let text = read_text(&path, "kubeconfig", MAX_FILE_BYTES)?;
    let documents = YamlLoader::load_from_str(&text)
        .map_err(|error| invalid(&path.display().to_string(), &error.to_string()))?;
    Ok((path, documents.into_iter().next().unwrap_or(Yaml::Null)))
}

/// Of several files, the first that has a name or a setting counts.
struct Files(Vec<(PathBuf, Yaml)>);

/// A cluster, a context or a user, with the file that its paths are relative to.
#[derive(Clone, Copy)]
struct Entry<'a>(&'a Path, &'a Yaml);

impl Files {
    fn api_server(&self, context: Option<&str>) -> Result<ApiServer, String> {
        let mut roots = self.0.iter().map(|(path, root)| Entry(path, root));
        let context = context.or_else(|| roots.find_map(|root| root.text("current-context")));
        let context = context.ok_or("it has no current-context; pass --context")?;
        let context = self.find("context", context)?;
        let cluster = self.find("cluster", context.text("cluster").unwrap_or_default())?;
        let user = match context.text("user") {
            Some(name) => self.find("user", name)?,
            None => Entry(context.0, &Yaml::Null),
        };
        cluster.reject(&["proxy-url"])?;
        user.reject(&["auth-provider", "username", "as"])?;
        let server = cluster.text("server").unwrap_or_default();
        ApiServer::new(server, connector(cluster, user)?, token(user))
    }

    fn find(&self, kind: &str, name: &str) -> Result<Entry<'_>, String> {
        let list = format!("{kind}s");
        let found = self.0.iter().find_map(|(path, root)| {
            let mut entries = Entry(path, root).list(&list);
            let entry = entries.find(|entry| entry.text("name") == Some(name))?;
            Some(entry.child(kind))
        });
        found.ok_or_else(|| format!("it has no {kind} named {name:?}; see 'kubectl config view'"))
    }
}

impl<'a> Entry<'a> {
    fn child(self, key: &str) -> Self {
        let value = self
            .1
            .as_hash()
            .and_then(|all| all.get(&Yaml::String(key.into())));
        Self(self.0, value.unwrap_or(&Yaml::Null))
    }

    fn list(self, key: &str) -> impl Iterator<Item = Self> + use<'a> {
        let items = self.child(key).1.as_vec().into_iter().flatten();
        items.map(move |item| Self(self.0, item))
    }

    fn text(self, key: &str) -> Option<&'a str> {
        self.child(key).1.as_str().filter(|text| !text.is_empty())
    }

    fn path(self, key: &str) -> Option<PathBuf> {
        Some(self.0.parent()?.join(self.text(key)?))
    }

    /// The contents of `KEY-data`, or else of the file that `KEY` names.
    fn pem(self, key: &str) -> Result<Option<Vec<u8>>, String> {
        if let Some(data) = self.text(&format!("{key}-data")) {
            let data = BASE64_STANDARD.decode(data.split_whitespace().collect::<String>());
            return data
                .map(Some)
                .map_err(|_| format!("{key}-data is not base64"));
        }
        let text = self
            .path(key)
            .map(|path| read_text(&path, key, MAX_FILE_BYTES));
        let text = text.transpose().map_err(|failure| failure.to_string())?;
        Ok(text.map(String::into_bytes))
    }

    /// Ignoring one of these settings would connect by another route, or as another user.
    fn reject(self, keys: &[&str]) -> Result<(), String> {
        match keys.iter().find(|key| !self.child(key).1.is_null()) {
            Some(key) => Err(format!(
                "{key} is not supported; use a token, a client certificate or an exec plugin, or the address of \
                 'kubectl proxy'"
            )),
            None => Ok(()),
        }
    }
}

/// Files are named to the connector where possible, because it follows their rotation.
fn connector(cluster: Entry<'_>, user: Entry<'_>) -> Result<Connector, String> {
    let is_inline = |entry: Entry<'_>, key: &str| entry.text(&format!("{key}-data")).is_some();
    let (ca, cert, key) = ("certificate-authority", "client-certificate", "client-key");
    let has_inline_identity = is_inline(user, cert) || is_inline(user, key);
    let text = |error: quorate::Error| error.to_string();
    let mut tls = Connector::new(&ClientOptions {
        ca: cluster.path(ca).filter(|_| !is_inline(cluster, ca)),
        cert: user.path(cert).filter(|_| !has_inline_identity),
        key: user.path(key).filter(|_| !has_inline_identity),
        server_name: cluster.text("tls-server-name").map(str::to_owned),
        insecure_skip_verify: cluster.child("insecure-skip-tls-verify").1.as_bool() == Some(true),
    })
    .map_err(text)?;
    if is_inline(cluster, ca) {
        let pem = cluster.pem(ca)?.unwrap_or_default();
        tls = tls.with_ca_pem(&pem).map_err(text)?;
    }
    if has_inline_identity {
        let (cert, key) = (user.pem(cert)?, user.pem(key)?);
        let identity = tls.with_identity_pem(&cert.unwrap_or_default(), &key.unwrap_or_default());
        tls = identity.map_err(text)?;
    }
    Ok(tls)
}

fn token(user: Entry<'_>) -> Option<Token> {
    let file = user.path("tokenFile").map(Token::File);
    let fixed = || user.text("token").map(|token| Token::Fixed(token.into()));
    let plugin = || plugin(user.child("exec")).map(|one| Token::Plugin(one, None.into()));
    file.or_else(fixed).or_else(plugin)
}

fn plugin(exec: Entry<'_>) -> Option<Plugin> {
    let command = exec.text("command")?;
    let text = |entry: Entry<'_>| match entry.1 {
        Yaml::Integer(number) => number.to_string(),
        Yaml::Boolean(value) => value.to_string(),
        Yaml::Real(text) | Yaml::String(text) => text.clone(),
        _ => String::new(),
    };
    let variable = |entry: Entry<'_>| (text(entry.child("name")), text(entry.child("value")));
    Some(Plugin {
        api_version: text(exec.child("apiVersion")),
        // A bare name is looked up in PATH.
        command: if command.contains('/') {
            exec.path("command")?
        } else {
            command.into()
        },
        arguments: exec.list("args").map(text).collect(),
        environment: exec.list("env").map(variable).collect(),
    })
}
