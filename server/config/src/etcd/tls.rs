//! Combinations of TLS flags that `quorate serve` rejects, with the meaning that they have in etcd.

use std::path::PathBuf;

use crate::PortTls;

/// Where Linux distributions and the BSDs keep their CAs in one file.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

impl PortTls {
    /// Makes the checks of the other side's certificate those that etcd would make. Returns a warning if they are
    /// not what the flags suggest. `prefix` is that of the port's flags.
    pub fn check_as_etcd(&mut self, prefix: &str) -> Option<String> {
        let is_self_signed = self.auto && self.cert.is_none();
        let has_unusable_ca = is_self_signed && !prefix.is_empty() && self.ca.is_some();
        let has_names = !self.allowed_cns.is_empty() || !self.allowed_hostnames.is_empty();
        let lacks_ca = self.ca.is_none() && (self.cert_auth || has_names || self.crl.is_some());
        if !self.has_certificate() || !has_unusable_ca && !lacks_ca {
            return None;
        }
        if self.cert_auth && !is_self_signed {
            let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
            let mut bundles = named.into_iter().chain(SYSTEM_BUNDLES.map(PathBuf::from));
            // Without one, the start fails for lack of a CA.
            let bundle = self.ca.insert(bundles.find(|path| path.is_file())?);
            return Some(format!(
                "as in etcd, --{prefix}client-cert-auth accepts the certificates of every CA in {}; set \
                 --{prefix}trusted-ca-file to your own CA",
                bundle.display()
            ));
        }
        (self.ca, self.crl, self.cert_auth) = (None, None, false);
        self.allowed_cns.clear();
        self.allowed_hostnames.clear();
        Some(format!(
            "as in etcd, anyone may connect without a certificate, despite the flags that restrict them; those need \
             --{prefix}cert-file, --{prefix}key-file and --{prefix}trusted-ca-file"
        ))
    }
}
