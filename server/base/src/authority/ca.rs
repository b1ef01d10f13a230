//! The CAs that a cluster trusts, one of which signs: creating them, loading them, replacing them, and signing.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use prost::Message as _;
use quorate_proto::v1::{self, CertificateAuthority, RotationStep};
use quorate_types::{Error, ErrorCode};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SignatureAlgorithm, SubjectPublicKeyInfo,
};
use rustls::SignatureScheme;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use time::OffsetDateTime;

use super::certificate::{self, Fields, cannot_sign, is_signed_by, new_key};
use super::{CA_LIFETIME, Holder, hex, invalid, random, serial, sha256, succession};

/// How far another machine's clock may be behind, and still accept a new certificate.
const BACKDATE: Duration = Duration::from_secs(3600);
/// Maximum number of certificates in a CA file.
const MAX_TRUSTED: usize = 16;

/// The trusted CAs, with the key of the one that signs.
#[derive(Clone, PartialEq)]
pub struct Authority(v1::Authority);

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authority(revision {})", self.0.revision)
    }
}

impl Authority {
    /// One new CA.
    pub fn generate(now: Duration) -> Result<Self, Error> {
        Ok(Self(v1::Authority {
            trusted: vec![stored(new_ca(now)?)],
            ..v1::Authority::default()
        }))
    }

    /// The certificate and the key of a new CA, as PEM text for [`load`](Self::load).
    pub fn generate_pem(now: Duration) -> Result<(String, String), Error> {
        let (der, key) = new_ca(now)?;
        Ok((certificate::pem([der]), key.serialize_pem()))
    }

    /// The CAs in a PEM file, of which the one with this key signs.
    ///
    /// # Errors
    /// A file cannot be read, or the two do not make a CA that can sign.
    pub fn load(certificates: &Path, key: &Path, now: Duration) -> Result<Self, Error> {
        let (found, secret) = quorate_tls::read_together(&[certificates, key], || {
            let found = quorate_tls::read_certificates(certificates);
            (found, quorate_tls::read_key(key))
        });
        let (found, secret) = (found?, secret?.secret_der().to_vec());
        let (certificates, key) = (certificates.display(), key.display());
        let signing =
            SigningKey::of(&secret).map_err(|error| invalid(format!("{key}: {error}")))?;
        let pin = sha256(&signing.subject_public_key_info());
        let fields: Result<Vec<_>, _> = found.iter().map(|der| Fields::of(der)).collect();
        let fields = fields.map_err(|error| invalid(format!("{certificates}: {error}")))?;
        if fields.len() > MAX_TRUSTED || !fields.iter().all(|one| one.is_ca) {
            return Err(invalid(format!(
                "{certificates} must hold only CA certificates (CA:TRUE), at most {MAX_TRUSTED}; 'quorate cert \
                 create-ca' creates one"
            )));
        }
        let Some(signer) = fields.iter().position(|one| one.pin == pin) else {
            return Err(invalid(format!(
                "{key} is not the key of any certificate in {certificates}; give the key and the certificate of the \
                 same CA"
            )));
        };
        if fields[signer].expires < now.as_secs() as i64 {
            return Err(invalid(format!(
                "the CA in {certificates} has expired; check this machine's clock, or create a new CA with 'quorate \
                 cert create-ca'"
            )));
        }
        let trusted = found.iter().map(|der| CertificateAuthority {
            certificate: der.to_vec(),
            key: Vec::new(),
        });
        let mut trusted: Vec<_> = trusted.collect();
        trusted[signer].key = secret;
        Ok(Self(v1::Authority {
            revision: 0,
            trusted,
            signer: signer as u32,
            external: true,
        }))
    }

    /// Reads what [`encode`](Self::encode) wrote; `None` if it is damaged.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let decoded = v1::Authority::decode(bytes).ok()?;
        let signer = decoded.trusted.get(decoded.signer as usize)?;
        SigningKey::of(&signer.key).ok()?;
        Some(Self(decoded))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.0.encode_to_vec()
    }

    /// 0 until it is in the catalog.
    pub fn revision(&self) -> u64 {
        self.0.revision
    }

    pub fn at_revision(mut self, revision: u64) -> Self {
        self.0.revision = revision;
        self
    }

    /// The certificates of the trusted CAs, in DER.
    pub fn trusted(&self) -> Vec<Vec<u8>> {
        let trusted = self.0.trusted.iter();
        trusted.map(|ca| ca.certificate.clone()).collect()
    }

    pub fn bundle(&self) -> v1::TrustBundleResponse {
        v1::TrustBundleResponse {
            certificates: self.trusted(),
            signer: self.0.signer,
            successions: Vec::new(),
        }
    }

    /// This signer's statement that the CA with this pin replaces it; `None` if they have the same key.
    pub fn endorse(&self, successor: Vec<u8>) -> Option<v1::CaSuccession> {
        if successor == self.signer_fields().ok()?.pin {
            return None;
        }
        let key = SigningKey::of(&self.signer().key).ok()?.signer;
        Some(v1::CaSuccession {
            certificate: self.signer().certificate.clone(),
            scheme: u16::from(key.scheme()).into(),
            signature: key.sign(&succession::statement(&successor)).ok()?,
            successor,
        })
    }

    fn signer(&self) -> &CertificateAuthority {
        &self.0.trusted[self.0.signer as usize]
    }

    pub fn signer_fields(&self) -> Result<Fields, Error> {
        Fields::of(&self.signer().certificate)
    }

    /// Whether the CA that signs now has issued this certificate.
    pub(crate) fn is_signer_of(&self, certificate: &[u8]) -> bool {
        is_signed_by(certificate, &self.signer().certificate)
    }

    /// Whether any trusted CA has issued this certificate.
    pub fn trusts(&self, certificate: &[u8]) -> bool {
        let mut trusted = self.0.trusted.iter();
        trusted.any(|ca| is_signed_by(certificate, &ca.certificate))
    }

    /// Whether the two trust a common key, as the stages of a rotation do.
    pub fn overlaps(&self, other: &Self) -> bool {
        let theirs = other.pins();
        self.pins().iter().any(|pin| theirs.contains(pin))
    }

    /// The hashes of the trusted CAs' public keys.
    pub fn pins(&self) -> Vec<Vec<u8>> {
        let trusted = self.0.trusted.iter();
        trusted
            .filter_map(|ca| Some(Fields::of(&ca.certificate).ok()?.pin))
            .collect()
    }

    /// This authority, marked to be replaced by rotation and not through the files that it came from.
    pub fn detached_from_files(mut self) -> Self {
        self.0.external = false;
        self
    }

    /// A certificate for the holder of a key, in DER.
    pub fn issue(
        &self,
        holder: &Holder,
        key: &impl PublicKeyData,
        lifetime: Duration,
        now: Duration,
    ) -> Result<Vec<u8>, Error> {
        let serial = serial::new(now, holder.user().map_or(0, |user| user.created))?;
        let mut params = holder.params(&serial).map_err(cannot_sign)?;
        set_validity(&mut params, lifetime, now);
        let ca = self.signer();
        let ca_certificate = CertificateDer::from(&ca.certificate[..]);
        let issuer = Issuer::from_ca_cert_der(&ca_certificate, SigningKey::of(&ca.key)?);
        let signed = issuer.and_then(|issuer| params.signed_by(key, &issuer));
        let der = signed.map_err(cannot_sign)?.der().to_vec();
        // rcgen writes the issuer's name anew, and keeps only one attribute of each type.
        if !self.is_signer_of(&der) {
            return Err(invalid(
                "cannot sign with a CA whose subject repeats an attribute, such as DC or OU; use a CA with a plain subject",
            ));
        }
        Ok(der)
    }

    /// The text of a credentials file with a new key.
    pub fn credentials(
        &self,
        holder: &Holder,
        lifetime: Duration,
        now: Duration,
    ) -> Result<String, Error> {
        let key = new_key()?;
        let der = self.issue(holder, &key, lifetime, now)?;
        Ok(certificate::credentials(&key, &der, &self.trusted()))
    }

    /// The state after one step of replacing the CA.
    ///
    /// # Errors
    /// `FailedPrecondition` if the step is not the next one, or the CA comes from files.
    pub fn rotated(&self, step: RotationStep, now: Duration) -> Result<Self, Error> {
        let rejected = |why: &str| Err(Error::new(ErrorCode::FailedPrecondition, why));
        if self.0.external {
            return rejected(
                "the CA comes from --ca-cert-file and --ca-key-file; replace it by changing those files",
            );
        }
        let mut next = self.0.clone();
        match (step, next.trusted.len(), next.signer) {
            (RotationStep::Unspecified, ..) => return Err(invalid("the request names no step")),
            (RotationStep::Add, 1, _) => next.trusted.push(stored(new_ca(now)?)),
            (RotationStep::Switch, 2, 0) => next.signer = 1,
            (RotationStep::Drop, 2, 1) => {
                (next.trusted, next.signer) = (next.trusted.split_off(1), 0)
            }
            (_, 1, _) => return rejected("there is only one CA; start with 'quorate cert ca add'"),
            (_, _, 0) => {
                return rejected("a new CA is waiting; the next step is 'quorate cert ca switch'");
            }
            _ => {
                return rejected(
                    "the new CA signs already; the next step is 'quorate cert ca drop'",
                );
            }
        }
        Ok(Self(next))
    }
}

fn stored((certificate, key): (Vec<u8>, KeyPair)) -> CertificateAuthority {
    CertificateAuthority {
        certificate,
        key: key.serialize_der(),
    }
}

fn new_ca(now: Duration) -> Result<(Vec<u8>, KeyPair), Error> {
    let key = new_key()?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    let name = format!("{}{}", quorate_tls::CLUSTER_CA_PREFIX, hex(&random::<4>()?));
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, CA_LIFETIME, now);
    // Members renew their own certificates when a clock that was ahead is corrected, but the CA stays.
    params.not_before = params.not_before.min(rcgen::date_time_ymd(2000, 1, 1));
    let certificate = params.self_signed(&key).map_err(cannot_sign)?;
    Ok((certificate.der().to_vec(), key))
}

fn set_validity(params: &mut CertificateParams, lifetime: Duration, now: Duration) {
    params.not_before = OffsetDateTime::UNIX_EPOCH + now.saturating_sub(BACKDATE);
    params.not_after = OffsetDateTime::UNIX_EPOCH + (now + lifetime.min(CA_LIFETIME));
}

/// A CA's key as rustls reads it. rcgen itself reads only PKCS#8, while Helm and cert-manager write PKCS#1 and SEC1.
struct SigningKey {
    signer: Box<dyn rustls::sign::Signer>,
    public: SubjectPublicKeyInfo,
    algorithm: &'static SignatureAlgorithm,
}

impl SigningKey {
    fn of(der: &[u8]) -> Result<Self, Error> {
        let read = || {
            let der = PrivateKeyDer::try_from(der).ok()?;
            let key = rustls::crypto::ring::sign::any_supported_type(&der).ok()?;
            let schemes = [
                (
                    SignatureScheme::ECDSA_NISTP256_SHA256,
                    &rcgen::PKCS_ECDSA_P256_SHA256,
                ),
                (
                    SignatureScheme::ECDSA_NISTP384_SHA384,
                    &rcgen::PKCS_ECDSA_P384_SHA384,
                ),
                (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
                (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
            ];
            let mut schemes = schemes.into_iter();
            let (signer, algorithm) = schemes
                .find_map(|(scheme, algorithm)| Some((key.choose_scheme(&[scheme])?, algorithm)))?;
            let public = SubjectPublicKeyInfo::from_der(&key.public_key()?).ok()?;
            Some(Self {
                signer,
                public,
                algorithm,
            })
        };
        read().ok_or_else(|| {
            invalid("unsupported CA key; use ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits")
        })
    }
}

impl PublicKeyData for SigningKey {
    fn der_bytes(&self) -> &[u8] {
        self.public.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl rcgen::SigningKey for SigningKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let signature = self.signer.sign(message);
        signature.map_err(|_| rcgen::Error::RemoteKeyError)
    }
}
