//! TLS contexts, and their secrets. A secret holds only the names of files, which Envoy reads and watches itself.

use quorate_policy::spiffe_id;
use quorate_types::ServiceKey;

use super::Identity;
use crate::proto::cluster::cluster::TransportSocketMatch;
use crate::proto::core::data_source::Specifier;
use crate::proto::core::transport_socket::ConfigType;
use crate::proto::core::{DataSource, TransportSocket};
use crate::proto::envoy::extensions::transport_sockets::tls::v3::common_tls_context::{
    CombinedCertificateValidationContext, ValidationContextType,
};
use crate::proto::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, CommonTlsContext, DownstreamTlsContext, SdsSecretConfig, Secret,
    SubjectAltNameMatcher, TlsCertificate, TlsParameters, UpstreamTlsContext, secret,
    subject_alt_name_matcher::SanType, tls_parameters::TlsProtocol,
};
use crate::proto::matcher::StringMatcher;
use crate::proto::matcher::string_matcher::MatchPattern;
use crate::proto::{Any, ads, pack};
use crate::sidecar::MTLS_METADATA;
use crate::translate::endpoints::mtls_criteria;
use crate::{Kind, Resource};

/// The secret with the proxy's own certificate.
pub(crate) const IDENTITY: &str = "@identity";
const CA: &str = "@ca";

/// Mutual TLS toward those instances of a service that are behind a sidecar. They must have the service's SPIFFE ID.
#[must_use]
pub fn mtls_match(service: &ServiceKey) -> TransportSocketMatch {
    let expected = SubjectAltNameMatcher {
        san_type: SanType::Uri.into(),
        matcher: Some(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(spiffe_id(service))),
        }),
    };
    let validation = CombinedCertificateValidationContext {
        default_validation_context: Some(CertificateValidationContext {
            match_typed_subject_alt_names: vec![expected],
            trusted_ca: None,
        }),
        validation_context_sds_secret_config: Some(by_name(CA)),
    };
    let common = CommonTlsContext {
        // As a client, Envoy stops at TLS 1.2 by default.
        tls_params: Some(TlsParameters {
            tls_maximum_protocol_version: TlsProtocol::TlSv13.into(),
        }),
        tls_certificate_sds_secret_configs: vec![by_name(IDENTITY)],
        validation_context_type: Some(ValidationContextType::CombinedValidationContext(validation)),
        alpn_protocols: Vec::new(),
    };
    TransportSocketMatch {
        name: MTLS_METADATA.to_owned(),
        r#match: Some(mtls_criteria()),
        transport_socket: Some(socket(pack(&UpstreamTlsContext {
            common_tls_context: Some(common),
        }))),
    }
}

/// TLS on a listener. If it `is_mutual`, clients need a certificate of the proxy's CA.
pub(crate) fn server(secret: &str, is_mutual: bool) -> TransportSocket {
    let validation = || ValidationContextType::ValidationContextSdsSecretConfig(by_name(CA));
    socket(pack(&DownstreamTlsContext {
        common_tls_context: Some(CommonTlsContext {
            tls_certificate_sds_secret_configs: vec![by_name(secret)],
            validation_context_type: is_mutual.then(validation),
            alpn_protocols: vec!["h2".to_owned(), "http/1.1".to_owned()],
            tls_params: None,
        }),
        require_client_certificate: Some(is_mutual),
    }))
}

pub(crate) fn certificate(name: &str, certificate_file: &str, key_file: &str) -> Resource {
    let certificate = TlsCertificate {
        certificate_chain: file(certificate_file),
        private_key: file(key_file),
    };
    resource(name, secret::Type::TlsCertificate(certificate))
}

pub(super) fn identity(files: &Identity) -> [Resource; 2] {
    let trust = CertificateValidationContext {
        trusted_ca: file(&files.ca_file),
        match_typed_subject_alt_names: Vec::new(),
    };
    [
        certificate(IDENTITY, &files.certificate_file, &files.key_file),
        resource(CA, secret::Type::ValidationContext(trust)),
    ]
}

fn resource(name: &str, content: secret::Type) -> Resource {
    let secret = Secret {
        name: name.to_owned(),
        r#type: Some(content),
    };
    Resource::new(Kind::Secret, name, &secret)
}

fn file(name: &str) -> Option<DataSource> {
    let specifier = Some(Specifier::Filename(name.to_owned()));
    Some(DataSource { specifier })
}

fn by_name(name: &str) -> SdsSecretConfig {
    SdsSecretConfig {
        name: name.to_owned(),
        sds_config: Some(ads()),
    }
}

fn socket(context: Any) -> TransportSocket {
    TransportSocket {
        name: "envoy.transport_sockets.tls".to_owned(),
        config_type: Some(ConfigType::TypedConfig(context)),
    }
}
