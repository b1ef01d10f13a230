//! `quorate.v1.Certificates` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::certificates_server::{Certificates, CertificatesServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

/// Enough for any certificate or signing request.
const MAX_REQUEST_BYTES: usize = 64 << 10;

pub(crate) fn server(service: Service) -> CertificatesServer<impl Certificates> {
    CertificatesServer::new(Grpc(service)).max_decoding_message_size(MAX_REQUEST_BYTES)
}

handlers! {
    Certificates {
        trust_bundle(v1::TrustBundleRequest) -> v1::TrustBundleResponse, read if always;
        enroll(v1::EnrollRequest) -> v1::EnrollResponse;
        create_join_token(v1::CreateJoinTokenRequest) -> v1::CreateJoinTokenResponse;
        list_join_tokens(v1::ListJoinTokensRequest) -> v1::ListJoinTokensResponse, read if always;
        extend_join_token(v1::ExtendJoinTokenRequest) -> v1::JoinToken;
        revoke_join_token(v1::RevokeJoinTokenRequest) -> v1::JoinToken;
        issue_certificate(v1::IssueCertificateRequest) -> v1::IssueCertificateResponse;
        list_certificates(v1::ListCertificatesRequest) -> v1::CertificateList, read if always;
        revoke_certificates(v1::RevokeCertificatesRequest) -> v1::CertificateList;
        rotate_ca(v1::RotateCaRequest) -> v1::TrustBundleResponse;
    }
}
