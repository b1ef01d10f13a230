"""Fills a store quickly over gRPC, compacts it and defragments it."""

import os
import warnings

import grpc
from servers import TIMEOUT

with warnings.catch_warnings():
    # Its generated code is old.
    warnings.simplefilter("ignore", DeprecationWarning)
    from etcd3.etcdrpc import rpc_pb2 as pb
    from etcd3.etcdrpc import rpc_pb2_grpc as stubs

MIB = 1 << 20


class Store:
    """A client of one run of a server."""

    def __init__(self, servers, server):
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        channel = servers.enter_context(grpc.insecure_channel(server.client, options))
        self.kv, self.maintenance = stubs.KVStub(channel), stubs.MaintenanceStub(channel)

    def put(self, key, value=b""):
        return self.kv.Put(pb.PutRequest(key=key, value=value), TIMEOUT).header.revision

    def fill(self, count, size, prefix=b"live/"):
        """Writes `count` keys with incompressible values."""
        batch = min(128, MIB // max(size, 1))
        for first in range(0, count, batch):
            numbers = range(first, min(first + batch, count))
            puts = (pb.PutRequest(key=b"%s%06d" % (prefix, number), value=os.urandom(size)) for number in numbers)
            self.kv.Txn(pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts]), TIMEOUT)

    def compact(self, physical=True):
        self.kv.Compact(pb.CompactionRequest(revision=self.put(b"compacted"), physical=physical), TIMEOUT)

    def start_defragmentation(self):
        return self.maintenance.Defragment.future(pb.DefragmentRequest(), TIMEOUT)

    def hash(self, revision):
        return self.maintenance.HashKV(pb.HashKVRequest(revision=revision), TIMEOUT).hash
