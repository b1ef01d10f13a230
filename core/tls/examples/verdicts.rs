//! Verifies the chains on stdin for `tests/interop/x509`, and prints a line for each: `ok` with any legacy form, or
//! the defect. With `--webpki`, the verdicts are those of webpki as rustls configures it.
//!
//! A case is five lists: the usage, the Unix time, any host, the trusted certificates, and the presented ones. A list
//! is its count and its items, and an item is its length and its bytes. Numbers have four bytes, big-endian.

use std::io::{self, Read, Write as _};
use std::time::Duration;

use quorate_tls::{Certificate, Roots, Usage, certificate_defect};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

fn number(input: &mut impl Read) -> io::Result<usize> {
    let mut bytes = [0; 4];
    input.read_exact(&mut bytes)?;
    Ok(u32::from_be_bytes(bytes) as usize)
}

fn list<T: From<Vec<u8>>>(input: &mut impl Read) -> io::Result<Vec<T>> {
    let items = (0..number(input)?).map(|_| {
        let mut item = vec![0; number(input)?];
        input.read_exact(&mut item).map(|()| item.into())
    });
    items.collect()
}

fn text(input: &mut impl Read) -> io::Result<String> {
    String::from_utf8(list::<Vec<u8>>(input)?.concat()).map_err(io::Error::other)
}

struct Case {
    usage: Usage,
    now: UnixTime,
    host: String,
    roots: Vec<CertificateDer<'static>>,
    chain: Vec<CertificateDer<'static>>,
}

impl Case {
    fn server_name(&self) -> Option<ServerName<'_>> {
        self.host.trim_matches(['[', ']']).try_into().ok()
    }

    /// No client dials a host that is not a server name, but a list of allowed hosts may have it.
    fn lacks_odd_host(&self) -> bool {
        !self.host.is_empty()
            && self.server_name().is_none()
            && !Certificate::parse(&self.chain[0]).is_some_and(|leaf| leaf.is_for_host(&self.host))
    }

    fn by_quorate(&self) -> Result<String, String> {
        let leaf = Certificate::parse(&self.chain[0]).ok_or("cannot be parsed")?;
        let (roots, host) = (Roots::new(self.roots.clone()), self.server_name());
        let others = &self.chain[1..];
        let verify =
            |roots: &Roots| roots.verify(&leaf, others, self.usage, host.as_ref(), self.now);
        let verified = match verify(&roots) {
            Ok(verified) => verified,
            Err(_) if roots.subjects().len() < self.roots.len() => {
                return Err("has an unreadable root".to_owned());
            }
            // The defect of webpki's path; the fallback may report that of another.
            Err(_) => {
                verify(&roots.without_fallback()).map_err(|error| certificate_defect(&error))?
            }
        };
        Ok(verified.form().unwrap_or_default().to_owned())
    }

    fn by_webpki(&self) -> Result<String, webpki::Error> {
        let anchors = self.roots.iter().flat_map(webpki::anchor_from_trusted_cert);
        let anchors: Vec<_> = anchors.collect();
        let all = quorate_tls::provider()
            .signature_verification_algorithms
            .all;
        let usage = match self.usage {
            Usage::Server => webpki::KeyUsage::server_auth(),
            Usage::Client => webpki::KeyUsage::client_auth(),
        };
        let leaf = webpki::EndEntityCert::try_from(&self.chain[0])?;
        leaf.verify_for_usage(all, &anchors, &self.chain[1..], self.now, usage, None, None)?;
        if let Some(host) = self.server_name() {
            leaf.verify_is_valid_for_subject_name(&host)?;
        }
        Ok(String::new())
    }
}

fn main() -> io::Result<()> {
    let is_plain = std::env::args().any(|argument| argument == "--webpki");
    let (mut input, mut output) = (io::stdin().lock(), io::stdout().lock());
    while let Ok(usage) = text(&mut input) {
        let seconds = text(&mut input)?.parse().map_err(io::Error::other)?;
        let case = Case {
            usage: match &*usage {
                "client" => Usage::Client,
                _ => Usage::Server,
            },
            now: UnixTime::since_unix_epoch(Duration::from_secs(seconds)),
            host: text(&mut input)?,
            roots: list(&mut input)?,
            chain: list(&mut input)?,
        };
        let verdict = match is_plain {
            _ if case.lacks_odd_host() => Err("is for another host".to_owned()),
            true => case.by_webpki().map_err(|error| error.to_string()),
            false => case.by_quorate(),
        };
        let line = verdict.map_or_else(|defect| defect, |form| format!("ok {form}"));
        writeln!(output, "{}", line.trim_end().escape_debug())?;
    }
    Ok(())
}
