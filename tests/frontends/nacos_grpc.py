"""A minimal client of Nacos's gRPC protocol, which shows each message as it is."""

import json
import queue
import threading

import grpc
from ads_client import encode, find
from servers import TIMEOUT


def payload(kind, fields, headers=(), ip="127.0.0.1"):
    entries = [{1: name, 2: value} for name, value in dict(headers).items()]
    return encode({2: {3: kind, 7: entries, 8: ip}, 3: {2: json.dumps(fields)}})


def message(data):
    return json.loads(find(data, 3, 2)[0]) | {"class": find(data, 2, 3)[0].decode()}


class Connection:
    def __init__(self, servers, member, token=None, version="Nacos-Java-Client:v3.0.0", ip="127.0.0.1", **labels):
        """Without a version, it opens no stream."""
        host, port = member.nacos.split(":")
        options = [("grpc.use_local_subchannel_pool", 1)]
        self.channel = servers.enter_context(grpc.insecure_channel(f"{host}:{int(port) + 1000}", options))
        self.headers, self.pushes, self.outbound = {"accessToken": token} if token else {}, queue.Queue(), queue.Queue()
        servers.callback(self.outbound.put, None)
        if version:
            self.outbound.put(payload("ConnectionSetupRequest", {"clientVersion": version, "labels": labels}, ip=ip))
            stream = self.channel.stream_stream("/BiRequestStream/requestBiStream")(iter(self.outbound.get, None))
            threading.Thread(target=self.read, args=(stream,), daemon=True).start()
            while self.call("HealthCheckRequest")["errorCode"]:
                pass

    def read(self, stream):
        try:
            for data in stream:
                push = message(data)
                self.outbound.put(payload("Response", {"requestId": push["requestId"]}))
                if push["class"] != "ClientDetectionRequest":
                    self.pushes.put(push)
        except grpc.RpcError:
            self.pushes.put({"class": "end"})

    def push(self):
        return self.pushes.get(timeout=TIMEOUT)

    def call(self, kind, **fields):
        request = payload(kind, fields | {"requestId": "7"}, self.headers)
        return message(self.channel.unary_unary("/Request/request")(request, timeout=TIMEOUT))

    def ok(self, kind, **fields):
        response = self.call(kind, **fields)
        assert (response["resultCode"], response["requestId"]) == (200, "7"), response
        return response

    def register(self, service, port, **fields):
        instance = {"ip": "127.0.0.1", "port": port} | fields
        return self.call("InstanceRequest", type="registerInstance", serviceName=service, instance=instance)

    def subscribe(self, service, **fields):
        """Also takes the push that repeats the response."""
        info = self.ok("SubscribeServiceRequest", serviceName=service, subscribe=True, **fields)["serviceInfo"]
        assert self.push()["serviceInfo"]["hosts"] == info["hosts"]
        return info

    def instances(self, service):
        """Subscribes to a service that nothing is pushed about."""
        return self.ok("SubscribeServiceRequest", serviceName=service, subscribe=True)["serviceInfo"]["hosts"]

    def listen(self, data_id, md5, **fields):
        contexts = [{"dataId": data_id, "group": "DEFAULT_GROUP", "md5": md5} | fields]
        return self.ok("ConfigBatchListenRequest", listen=True, configListenContexts=contexts)["changedConfigs"]

    def content(self, data_id):
        response = self.call("ConfigQueryRequest", dataId=data_id, group="DEFAULT_GROUP")
        return response.get("content", response["errorCode"])
