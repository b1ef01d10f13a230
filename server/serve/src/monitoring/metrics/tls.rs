//! The metrics of certificates and handshakes. A server without TLS has none.

use std::fmt;

use quorate_server_api::sheet::Sheet;

use super::Node;

impl Node {
    pub(super) fn tls(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let tls = &self.tls;
        let files = tls.files();
        if files.is_empty() {
            return Ok(());
        }
        let certificates = files.iter().filter_map(|file| file.certificate());
        to.gauges(
            "quorate_tls_certificate_expiry_timestamp_seconds",
            "Unix time at which a certificate in use expires: the earliest of a chain, the latest of a file of CAs",
            certificates.map(|one| ([("certificate", one.name)], one.not_after)),
        )?;
        to.gauges(
            "quorate_tls_reload_failing",
            "1 while a changed TLS file is unusable, and its previous contents stay in use",
            files.iter().map(|file| {
                let is_failing = file.reload_error.is_some();
                ([("certificate", file.name.as_str())], i64::from(is_failing))
            }),
        )?;
        to.counters(
            "quorate_tls_legacy_certificates",
            "Handshakes with a certificate chain of a legacy form, which --strict-certificates would reject",
            "form",
            &quorate_tls::legacy::accepted(),
        )?;
        to.counters(
            "quorate_tls_handshake_failures",
            "Connections to a TLS port that were not served: failed or timed-out handshakes, and plaintext",
            "listener",
            &tls.handshake_failures(),
        )
    }
}
