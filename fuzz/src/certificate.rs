//! X.509 chains. The input's first byte selects the root, the intermediate or the leaf of a valid chain, and the rest
//! replaces the part of it that is signed. The harness signs it.

use std::sync::LazyLock;
use std::time::Duration;

use quorate_tls::{Certificate, Roots, Usage};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    Issuer, KeyPair, NameConstraints, SanType, SigningKey as _,
};
use rustls::pki_types::UnixTime;

use crate::Target;

pub(crate) static TARGET: Target = Target {
    name: "certificate",
    seeds,
    run,
    is_protobuf: false,
};

/// The bytes between a certificate's signed part and its signature: the algorithm, and the header of a BIT STRING.
const ED25519: &[u8] = b"\x30\x05\x06\x03\x2b\x65\x70\x03\x41\x00";
const SIGNATURE_BYTES: usize = 64;

/// The key of all three certificates.
static KEY: LazyLock<KeyPair> = LazyLock::new(|| {
    let header = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    KeyPair::try_from([&header[..], &[1; 32]].concat()).expect("it is PKCS #8")
});

/// The root is first.
static CHAIN: LazyLock<[Vec<u8>; 3]> = LazyLock::new(|| {
    let [mut root, mut middle, mut leaf] = ["root", "middle", "leaf"].map(|name| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params
    });
    root.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    middle.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    middle.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("a.test".to_owned())],
        excluded_subtrees: vec![GeneralSubtree::Rfc822Name("\"v\"@a.test".to_owned())],
    });
    let text = |text: &str| text.try_into().expect("it is ASCII");
    leaf.subject_alt_names = vec![
        SanType::DnsName(text("*.a.test")),
        SanType::Rfc822Name(text("u@a.test")),
        SanType::URI(text("spiffe://u@a.test:1/%41?q#f")),
        SanType::IpAddress([10, 0, 0, 1].into()),
    ];
    leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    [(&root, &root), (&middle, &root), (&leaf, &middle)].map(|(own, issuer)| {
        let issued = own.signed_by(&*KEY, &Issuer::from_params(issuer, &*KEY));
        issued.expect("the fields are valid").der().to_vec()
    })
});

fn seeds() -> Vec<Vec<u8>> {
    let seed = |(index, der): (u8, &Vec<u8>)| {
        let start = 2 + usize::from(der[1] & 0x7f);
        let end = der.len() - ED25519.len() - SIGNATURE_BYTES;
        [&[index], &der[start..end]].concat()
    };
    (0..).zip(&*CHAIN).map(seed).collect()
}

fn run(input: &[u8]) -> bool {
    let Some((index, signed)) = input.split_first() else {
        return false;
    };
    let signature = KEY.sign(signed).expect("Ed25519 signs anything");
    let contents = [signed, ED25519, &signature].concat();
    let header = match contents.len().to_be_bytes() {
        [.., 0, low] => vec![0x30, 0x81, low],
        [.., high, low] => vec![0x30, 0x82, high, low],
    };
    let (index, mut chain) = (usize::from(*index) % 3, CHAIN.clone());
    chain[index] = [header, contents].concat();
    if !is_valid(&chain) {
        return false;
    }
    // Nothing verifies the root's own signature.
    let forged = &mut chain[index.max(1)];
    let at = forged.len() - SIGNATURE_BYTES;
    forged[at] ^= 1;
    let is_direct =
        Certificate::parse(&chain[2]).is_some_and(|leaf| leaf.issuer != subject(&chain[1]));
    assert!(is_direct || !is_valid(&chain), "a forged signature passes");
    true
}

fn subject(der: &[u8]) -> &[u8] {
    Certificate::parse(der).map_or(&[], |parsed| parsed.subject)
}

fn is_valid([root, middle, leaf]: &[Vec<u8>; 3]) -> bool {
    let roots = Roots::new([root.clone().into()]);
    let now = UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000));
    Certificate::parse(leaf).is_some_and(|leaf| {
        let verified = roots.verify(&leaf, &[middle[..].into()], Usage::Server, None, now);
        leaf.is_for_host("b.a.test") && verified.is_ok()
    })
}
