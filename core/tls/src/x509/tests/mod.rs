//! Which chains webpki accepts, which reach the fallback, and which are rejected.

mod pki;

use std::sync::Arc;

use rustls::sign::{CertifiedKey, SingleCertAndKey};

use self::pki::{Case, Edit, PAST, TRUE, name, seq};
use crate::connector::Trust;
use crate::verifier::Verifier;
use crate::{Certificate, Roots, legacy, provider};

fn legacy_cases() -> [(&'static str, Case); 8] {
    let edits: [(_, Edit); 8] = [
        ("pinned_leaf", |c| c.is_pinned = true),
        ("version_1", |c| {
            (c.path[0].is_version_1, c.host) = (true, None)
        }),
        ("ca_as_leaf", |c| c.path[0].set(19, true, &seq(&[TRUE]))),
        ("critical_policy", |c| c.path[1].set(54, true, &[2, 1, 0])),
        ("name_constraint", |c| {
            c.path[1].constrain(0, 0x86, b"a.test")
        }),
        ("complex_chain", |c| *c = Case::new(7)),
        ("host_name", |c| {
            c.path[0].set(17, false, &seq(&[b"\x82\x06*.test"]))
        }),
        ("loose_encoding", |c| {
            c.path[0].not_after = "29990101000000+0100"
        }),
    ];
    edits.map(|(form, edit)| (form, Case::new(1).with(edit)))
}

fn issued_legacy_cases() -> impl Iterator<Item = (&'static str, Case)> {
    legacy_cases()
        .into_iter()
        .filter(|(_, case)| !case.is_pinned)
}

#[test]
fn webpki_accepts_harmless_oddities() {
    let edits: [Edit; 8] = [
        |_| (),
        |c| c.path[0].serial = &[0xfb],
        |c| c.path[0].subject = name(&["a_b", "c_d"]),
        |c| c.path[0].set(37, false, &seq(&[&[6, 4, 0x55, 29, 37, 0]])),
        |c| c.root().extensions.clear(),
        |c| c.root().is_version_1 = true,
        |c| c.root().set(99, true, &[]),
        |c| c.root().set(37, false, &seq(&[&[6, 4, 0x55, 29, 37, 0]])),
    ];
    for (index, edit) in edits.into_iter().enumerate() {
        assert_eq!(Case::new(1).with(edit).verdict(), Ok(None), "{index}");
    }
}

#[test]
fn an_odd_leaf_keeps_its_user_its_hosts_and_its_serial_for_revocation() {
    let case = Case::new(0).with(|c| {
        c.path[0].serial = &[0, 0, 5];
        c.path[0].subject = name(&["a_b", "c_d"]);
        c.path[0].set(14, false, &[]);
    });
    assert_eq!(case.verdict(), Ok(None));
    let chain = case.chain();
    let leaf = Certificate::parse(&chain[0]).unwrap();
    assert_eq!((&*leaf.common_name, leaf.serial), ("c_d", &[5][..]));
    assert!(leaf.is_for_host("a.test"));
}

#[test]
fn unsafe_chains_that_webpki_allows_are_rejected() {
    let rejected = |why, edit: Edit| Case::new(1).with(edit).assert_rejected(why);
    rejected("'2', which expired", |c| c.root().not_after = PAST);
    rejected("'2', which lacks the extended key usage", |c| {
        c.root().set(37, false, &seq(&[&[6, 1, 42]]))
    });
    rejected("pathlen", |c| {
        c.root().set(19, true, &seq(&[TRUE, &[2, 1, 0]]))
    });
    rejected("to sign", |c| c.root().set(19, true, &seq(&[])));
    rejected("to sign", |c| c.path[1].set(15, true, &[3, 2, 7, 0x80]));
    rejected("policy", |c| {
        c.path[1].set(14, false, &[]);
        c.path[1].set(36, false, &seq(&[&[0x80, 1, 0]]));
    });
    rejected("IPv4-mapped", |c| {
        c.path[0].set(
            17,
            false,
            &seq(&[&[0x87, 16], &[0; 10], &[255, 255, 10, 0, 0, 1]]),
        );
        c.root().constrain(0, 0x87, &[0; 32]);
    });
    let below_leaf = Case::new(1).with(|c| c.path[1].extensions.clear());
    let pinned = Roots::new(below_leaf.chain().pop());
    assert!(below_leaf.verdict_of(&pinned).is_err());
}

#[test]
fn each_legacy_form_passes_only_with_an_operators_ca() {
    for (form, case) in legacy_cases() {
        assert_eq!(case.verdict(), Ok(Some(form)));
        let plain = Roots::new([case.trusted()]).without_fallback();
        assert!(case.verdict_of(&plain).is_err(), "{form}");
    }
    let public: Edit = |c| c.root().subject = seq(&[&webpki_roots::TLS_SERVER_ROOTS[0].subject]);
    assert_eq!(Case::new(0).with(public).verdict(), Ok(None));
    let own: Edit = |c| c.root().subject = name(&["Corp", "Quorate CA 01020304"]);
    assert_eq!(Case::new(0).with(own).verdict(), Ok(None));
    for (form, case) in issued_legacy_cases() {
        assert!(case.with(own).verdict().is_err(), "{form}");
        assert!(case.with(public).verdict().is_err(), "{form}");
    }
}

#[test]
fn no_legacy_form_excuses_a_bad_signature_date_or_name() {
    for (_, case) in legacy_cases() {
        case.with(|c| c.host = Some("b.other"))
            .assert_rejected("for b.other");
        case.with(|c| c.path[0].not_after = PAST)
            .assert_rejected("expired");
    }
    for (_, case) in issued_legacy_cases() {
        for depth in 1..case.path.len() {
            case.with(|c| c.path[depth - 1].is_forged = true)
                .assert_rejected("not issued by a trusted CA");
            case.with(|c| c.path[depth].not_after = PAST)
                .assert_rejected("expired");
        }
        if case.host.is_some() {
            case.with(|c| c.root().constrain(0, 0x82, b"other"))
                .assert_rejected("name constraints");
        }
    }
}

#[test]
fn a_replaced_root_of_the_same_name_does_not_spoil_a_chain() {
    let cases = issued_legacy_cases().map(|(form, case)| (Some(form), case));
    for (form, case) in cases.chain([(None, Case::new(1))]) {
        let expired = case.with(|c| c.root().not_after = PAST);
        let rekeyed = case.with(|c| c.root().key = 99);
        let roots = Roots::new([&expired, &rekeyed, &case].map(Case::trusted));
        assert_eq!(case.verdict_of(&roots), Ok(form));
    }
}

#[test]
fn directory_constraints_apply_to_the_subject() {
    let case =
        |list, base: &[&str]| Case::new(1).with(|c| c.path[1].constrain(list, 0xa4, &name(base)));
    assert_eq!(case(0, &["CORP "]).verdict(), Ok(Some("name_constraint")));
    assert_eq!(case(1, &["Other"]).verdict(), Ok(Some("name_constraint")));
    for violated in [case(0, &["Other"]), case(1, &["corp", "0"])] {
        violated.assert_rejected("distinguished name of '0'");
        violated
            .with(|c| (c.path[0].is_version_1, c.host) = (true, None))
            .assert_rejected("distinguished name");
    }
}

#[test]
fn the_search_among_cas_of_one_name_is_bounded() {
    // They form 1,956 paths, and none leads to the root.
    let mut case = Case::new(8);
    for ca in &mut case.path[1..8] {
        ca.subject = name(&["Same"]);
    }
    case.path[7].not_after = PAST;
    let verdict = case.verdict_of(&Roots::new([case.trusted()]).without_fallback());
    assert!(verdict.unwrap_err().contains("takes too long"));
}

/// Whether a client accepts a server that signs with the key of `case.path[signer]`.
async fn shakes_hands(case: &Case, signer: usize) -> bool {
    let key = case.path[signer].key().serialize_der().try_into().unwrap();
    let key = provider().key_provider.load_private_key(key).unwrap();
    let identity = SingleCertAndKey::from(CertifiedKey::new(case.chain(), key));
    let server = rustls::ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(identity));
    let verifier = Verifier {
        trust: Trust::Fixed(Arc::new(Roots::new([case.trusted()]))),
        server_name: None,
        uri_prefix: None,
        check: None,
        legacy: None.into(),
    };
    let client = rustls::ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    let (near, far) = tokio::io::duplex(1 << 16);
    let client = tokio_rustls::TlsConnector::from(Arc::new(client))
        .connect("a.test".try_into().unwrap(), near);
    let server = tokio_rustls::TlsAcceptor::from(Arc::new(server)).accept(far);
    tokio::join!(client, server).0.is_ok()
}

#[tokio::test]
async fn only_accepted_handshakes_are_counted() {
    let case = Case::new(0).with(|c| c.is_pinned = true);
    assert!(shakes_hands(&Case::new(0), 0).await);
    assert!(shakes_hands(&case, 0).await);
    assert!(!shakes_hands(&case, 1).await);
    let expected = legacy_cases().map(|(form, case)| (form, u64::from(case.is_pinned)));
    assert_eq!(legacy::accepted(), expected);
}

#[test]
fn strict_mode_rejects_each_form_by_name() {
    // The mode lasts for the process, so this test runs in its own.
    const IS_CHILD: &str = "QUORATE_TEST_STRICT_CHILD";
    if std::env::var_os(IS_CHILD).is_none() {
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        let output = child
            .arg("strict_mode_")
            .env(IS_CHILD, "1")
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        return assert!(text.contains("ok. 1 passed"), "{text}");
    }
    legacy::forbid();
    assert_eq!(Case::new(1).verdict(), Ok(None));
    for (form, case) in legacy_cases() {
        case.assert_rejected(&format!("{form}, which --strict-certificates forbids; "));
    }
    // A chain that reached the fallback would be rejected for its form.
    let case = Case::new(1).with(|c| c.root().constrain(0, 0x86, b"a.test"));
    case.with(|c| c.path[0].is_forged = true)
        .assert_rejected("not issued by a trusted CA");
    case.with(|c| c.path[1].not_after = PAST)
        .assert_rejected("expired");
    case.with(|c| c.host = Some("b.test"))
        .assert_rejected("not for b.test");
    case.with(|c| c.root().constrain(0, 0x82, b"b.test"))
        .assert_rejected("name constraints");
}
