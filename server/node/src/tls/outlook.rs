//! The files that a server needs again at its next start: when they expire, and whether they are still usable.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_proto::v1::{CertificateStatus, EdgeOutlook};
use quorate_server_base::certificate::Certificate;
use quorate_server_config::Config;

use super::Tls;
use super::status::deciding;

/// The files beside those of the ports, each with its flag. A pipe can be read only once, and is left out.
pub(super) fn startup_files(config: &Config) -> Vec<(&'static str, PathBuf)> {
    let mut all = config.startup_files.clone();
    all.push(("alert-ca-file", config.receivers.ca_file.clone()));
    all.push(("probe-trusted-ca-file", config.tls.probe.ca.clone()));
    if let Some(ca) = &config.secure.ca {
        all.push(("ca-cert-file", Some(ca.certificates.clone())));
        all.push(("ca-key-file", Some(ca.key.clone())));
    }
    if let Some(jwt) = &config.auth.jwt {
        all.push(("auth-token", jwt.public_key.clone()));
        all.push(("auth-token", jwt.private_key.clone()));
    }
    if let Some(oidc) = &config.auth.sso.oidc {
        all.push(("oidc-ca-file", oidc.issuer.tls.ca.clone()));
        all.push(("oidc-client-secret-file", oidc.client_secret_file.clone()));
    }
    if let Some(issuer) = &config.auth.sso.service_accounts {
        all.push(("service-account-ca-file", issuer.tls.ca.clone()));
        all.push(("service-account-token-file", issuer.token_file.clone()));
    }
    let given = all
        .into_iter()
        .filter_map(|(flag, path)| Some((flag, path?)));
    given.filter(|(_, path)| path.is_file()).collect()
}

impl Tls {
    /// Reads the files, so it blocks.
    pub fn outlook(&self) -> EdgeOutlook {
        let mut outlook = EdgeOutlook::default();
        for file in self.files() {
            match file.certificate() {
                Some(certificate) => outlook.certificates.push(certificate),
                None => outlook.restart_problems.extend(file.reload_error),
            }
        }
        for (flag, path) in &self.startup_files {
            match inspect(flag, path) {
                Ok(certificate) => outlook.certificates.extend(certificate),
                Err(why) => outlook.restart_problems.push(format!("--{flag}: {why}")),
            }
        }
        outlook
    }
}

fn inspect(flag: &str, path: &Path) -> Result<Option<CertificateStatus>, String> {
    File::open(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let is_ca = flag.ends_with("-ca-file");
    if !is_ca && flag != "join-cert-file" {
        return Ok(None);
    }
    let all = quorate_tls::read_certificates(path).map_err(|error| error.message().to_owned())?;
    let parsed = all.iter().filter_map(|der| Certificate::parse(der));
    Ok(deciding(parsed, is_ca).map(|one| CertificateStatus {
        name: flag
            .trim_end_matches("-file")
            .trim_end_matches("-cert")
            .to_owned(),
        path: path.display().to_string(),
        not_before: one.not_before,
        not_after: one.not_after,
        reload_error: String::new(),
    }))
}
