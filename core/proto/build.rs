//! Compiles the `.proto` files without `protoc`: protox parses them, tonic generates the code.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(
        [
            "etcd/rpc.proto",
            "etcd/lock.proto",
            "etcd/election.proto",
            "quorate/registry.proto",
            "quorate/admin.proto",
            "quorate/access.proto",
            "quorate/calls.proto",
            "quorate/certificates.proto",
            "quorate/config.proto",
            "quorate/edge.proto",
            "quorate/holder.proto",
            "quorate/installation.proto",
            "quorate/link.proto",
            "quorate/peer.proto",
            "quorate/policy.proto",
            "quorate/log.proto",
            "quorate/queue.proto",
            "quorate/quota.proto",
            "quorate/rollout.proto",
            "quorate/snapshot.proto",
            "quorate/standby.proto",
            "quorate/traffic.proto",
        ],
        ["proto"],
    )?;
    tonic_prost_build::configure()
        .codec_path("crate::codec::Protobuf")
        // By hand: part of it may be encoded already.
        .extern_path(
            ".quorate.v1.SessionResponse",
            "crate::session_response::SessionResponse",
        )
        // Records read from the store are shared, not copied, on their way out. Requests keep
        // `Vec`: decoding then copies, and a small key never pins a whole HTTP/2 read buffer.
        .bytes(".mvccpb")
        // A log entry's payload is shared between the log, its cache and the appliers.
        .bytes(".quorate.log.v1.LogEntry.batch")
        .bytes(".quorate.v1.AppendRequest.entries")
        .bytes(".quorate.v1.ForwardRequest.batch")
        .bytes(".quorate.v1.AnswerPart.bytes")
        .bytes(".quorate.v1.SnapshotMessage.piece")
        .bytes(".quorate.snapshot.v1.Row.record")
        .bytes(".quorate.v1.SessionOpen.resume_token")
        .bytes(".quorate.v1.SessionOpened.resume_token")
        .bytes(".quorate.v1.QueueItem.value")
        // One policy is sent to many sessions.
        .bytes(".quorate.v1.ServicePolicy.document")
        .bytes(".quorate.v1.ConfigUpdate.data")
        .bytes(".quorate.v1.TrafficFrame.traffic")
        // Rare and large: it must not grow every peer response.
        .boxed(".quorate.v1.PeerAnswer.body.report")
        .boxed(".quorate.v1.LeaseTimeLeftAnswer.holder")
        .boxed(".quorate.v1.PeerRequest.body.traffic_query")
        .boxed(".quorate.v1.ForwardOutcome.outcome.v2")
        .boxed(".quorate.log.v1.Command.op.v2")
        .boxed(".quorate.log.v1.Command.op.consul")
        .boxed(".quorate.log.v1.Command.op.queue")
        .boxed(".quorate.v1.ForwardOutcome.outcome.queue")
        .boxed(".mvccpb.KeyValue.consul")
        .boxed(".quorate.v1.EdgeMessage.body.request")
        .boxed(".quorate.v1.EdgeMessage.body.response")
        .boxed(".quorate.v1.PeerRequest.body.agent_probe")
        .boxed(".quorate.v1.EdgeRequest.body.probe")
        // They hold secrets.
        .skip_debug([
            ".quorate.v1.EnrollRequest",
            ".quorate.v1.CreateJoinTokenResponse",
            ".quorate.v1.Authority",
            ".quorate.v1.CertificateAuthority",
            ".quorate.v1.CheckSecrets",
            ".quorate.v1.CheckHeader",
            ".quorate.v1.ClientCredentials",
            ".quorate.v1.ClientIdentity",
            ".quorate.v1.ClientPassword",
            ".quorate.v1.ConfigEntry",
            ".quorate.v1.ConfigPublication",
            ".quorate.v1.ConfigUpdate",
            ".quorate.v1.EdgeHello",
            ".quorate.v1.EdgeMessage",
            ".quorate.v1.EdgeRequest",
            ".quorate.v1.EdgeResponse",
            ".quorate.v1.ChangeLinksRequest",
            ".quorate.v1.ChangeLinksResponse",
            ".quorate.v1.ExportRequest",
            ".quorate.v1.Handover",
            ".quorate.v1.MirrorHandoverRequest",
            ".quorate.v1.LinkImport",
            ".quorate.v1.LinkToken",
            ".quorate.v1.SetImport",
        ])
        .btree_map(".quorate.log.v1.ConsulEndDelays.revisions")
        .btree_map(".quorate.v1.Alert.labels")
        .btree_map(".quorate.v1.ConfigBody.attributes")
        .btree_map(".quorate.v1.ConfigForeign.attributes")
        .btree_map(".quorate.v1.ConfigListener.labels")
        .btree_map(".quorate.v1.ConfigPublication.secrets")
        .btree_map(".quorate.v1.TrafficCounts.statuses")
        .btree_map(".quorate.v1.Instance.metadata")
        .btree_map(".quorate.v1.MetadataUpdate.entries")
        .btree_map(".quorate.v1.ExplainPolicyRequest.labels")
        .btree_map(".quorate.v1.ExplainPolicyRequest.headers")
        .compile_fds(descriptors)?;
    Ok(())
}
