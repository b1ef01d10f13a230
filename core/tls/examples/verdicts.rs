//! Verifies the chains on stdin for `tests/interop/x509`, and prints a line for each: `ok`, or the defect.
//!
//! A case is five lists: the usage, the Unix time, any host, the trusted certificates, and the presented ones. A list
//! is its count and its items, and an item is its length and its bytes. Numbers have four bytes, big-endian.

use std::io::{self, Read, Write as _};
use std::time::Duration;

use quorate_tls::{Certificate, Roots, Usage, certificate_defect};
use rustls::pki_types::{CertificateDer, UnixTime};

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

fn main() -> io::Result<()> {
    let (mut input, mut output) = (io::stdin().lock(), io::stdout().lock());
    while let Ok(usage) = text(&mut input) {
        let usage = match &*usage {
            "client" => Usage::Client,
            _ => Usage::Server,
        };
        let seconds = text(&mut input)?.parse().map_err(io::Error::other)?;
        let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let (host, roots) = (text(&mut input)?, Roots::new(list(&mut input)?));
        let chain: Vec<CertificateDer<'_>> = list(&mut input)?;
        let verdict = match Certificate::parse(&chain[0]) {
            None => "cannot be parsed".to_owned(),
            Some(leaf) => match roots.verify(&leaf, &chain[1..], usage, now) {
                Err(error) => certificate_defect(&error),
                Ok(()) if host.is_empty() || leaf.is_for_host(&host) => "ok".to_owned(),
                Ok(()) => "is for another host".to_owned(),
            },
        };
        writeln!(output, "{}", verdict.escape_debug())?;
    }
    Ok(())
}
