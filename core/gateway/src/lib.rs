//! Transcodes between the JSON of etcd's gateway and protobuf.
