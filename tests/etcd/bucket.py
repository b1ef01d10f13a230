"""Loopback stand-ins for S3 and for the issuers of its temporary credentials. Their faults can be chosen."""

import base64
import datetime
import hashlib
import http.server
import json
import secrets
import ssl
import threading
import time
from dataclasses import dataclass, field
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

from pki import Pki, authority, names

LOCATION = "s3://ops/a b+c&ü/"
GOOGLE = "http://doc.s3.amazonaws.com/2006-03-01"


@dataclass
class Reply:
    status: int = 200
    body: bytes = b""
    headers: dict = field(default_factory=dict)
    #: The share of the response that is sent before the connection closes.
    share: float = 1


def xml(root, **fields):
    return f"<{root}>{''.join(f'<{name}>{text}</{name}>' for name, text in fields.items())}</{root}>"


def error(status, code, message="as the test wishes"):
    return Reply(status, xml("Error", Code=code, Message=message).encode())


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def log_message(self, *_):
        pass

    def do_GET(self):
        url = urlsplit(self.path)
        self.route, self.query = unquote(url.path), dict(parse_qsl(url.query, keep_blank_values=True))
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        reply = self.server.respond(self)
        headers = reply.headers | ({} if "Transfer-Encoding" in reply.headers else {"Content-Length": len(reply.body)})
        lines = [f"HTTP/1.1 {reply.status} Status", *(f"{name}: {value}" for name, value in headers.items())]
        response = "\r\n".join([*lines, "", ""]).encode() + reply.body
        self.wfile.write(response[: int(len(response) * reply.share)])
        self.close_connection |= reply.share < 1

    do_PUT = do_POST = do_DELETE = do_CONNECT = do_GET


def serve(servers, respond, context=None, host="127.0.0.1"):
    """Serves `respond(request)`, which returns a `Reply`, and returns the port."""
    server = http.server.ThreadingHTTPServer((host, 0), Handler)
    server.respond = respond
    if context:
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
    servers.callback(server.server_close)
    servers.callback(server.shutdown)
    return server.server_port


def tls(directory, *hosts):
    """A server's context for hosts such as IP:127.0.0.1, and the file of its new CA."""
    directory.mkdir()
    pki, context = Pki(directory), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    ca = pki.issue(None, pki.key("P-256", "ca"), authority())
    leaf = pki.issue(ca, pki.key("P-256"), names(*hosts))
    (directory / "ca.pem").write_text(ca.pem())
    (directory / "leaf.pem").write_text(leaf.pem())
    context.load_cert_chain(directory / "leaf.pem", leaf.key.path)
    return context, str(directory / "ca.pem")


class Bucket:
    """The bucket `ops`. It lists as Google does, requires checksums as Object Lock does, and verifies no signature.

    `intercept(request)` may return a reply in its place, and may call `respond` itself.
    """

    def __init__(self, servers, context=None):
        self.files, self.uploads, self.intercept = {}, {}, lambda _: None
        self.port = serve(servers, lambda request: self.intercept(request) or self.respond(request), context)
        self.endpoint = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.port}"}
        self.env = self.endpoint | {"AWS_ACCESS_KEY_ID": "id\n", "AWS_SECRET_ACCESS_KEY": "secret"}

    def keys(self, suffix):
        return sorted(key for key in list(self.files) if key.endswith(suffix))

    def respond(self, request):
        key, upload = request.route[len("/ops/") :], request.query.get("uploadId")
        if upload and upload not in self.uploads:
            return error(404, "NoSuchUpload")
        if request.command == "PUT":
            digest = base64.b64encode(hashlib.md5(request.body).digest()).decode()
            if request.headers["Content-MD5"] != digest or "content-md5" not in request.headers["Authorization"]:
                return error(400, "InvalidRequest", "Content-MD5 is required")
            if upload:
                self.uploads[upload][int(request.query["partNumber"])] = request.body
            else:
                self.files[key] = request.body
            return Reply(headers={"ETag": '"tag"'})
        if request.command == "POST" and upload:
            self.files[key] = b"".join(part for _, part in sorted(self.uploads.pop(upload).items()))
            return Reply(body=xml("CompleteMultipartUploadResult", ETag="tag").encode())
        if request.command == "POST":
            self.uploads[upload := secrets.token_hex()] = {}
            return Reply(body=xml("InitiateMultipartUploadResult", UploadId=upload).encode())
        if request.command == "DELETE":
            (self.uploads if upload else self.files).pop(upload or key, None)
            return Reply(204)
        if key:
            return Reply(body=self.files[key]) if key in self.files else error(404, "NoSuchKey")
        return self.page(request.query["prefix"], request.query.get("continuation-token", ""))

    def page(self, prefix, after):
        keys = [key for key in self.keys("") if key.startswith(prefix) and "/" not in key[len(prefix) :]]
        keys = [escape(key) for key in keys if key > after]
        rows = [xml("Contents", Key=key, Size=1, LastModified="2030-01-01T00:00:00Z") for key in keys[:4]]
        rows += [f"<NextContinuationToken>{keys[3]}</NextContinuationToken>"] if keys[4:] else []
        return Reply(body=f'<ListBucketResult xmlns="{GOOGLE}">{"".join(rows)}</ListBucketResult>'.encode())


class Roles:
    """STS, a container's agent and instance metadata. `issue()` returns a key's ID, its secret and its token."""

    def __init__(self, servers, seconds, issue=lambda: ("id", "secret", secrets.token_hex())):
        self.seconds, self.issue, self.expiries, self.proof = seconds, issue, {}, servers.directory / "proof"
        self.proof.write_text("first-proof\n")

    def variables(self, kind, url):
        """`url` is where `respond` is served."""
        container, proof = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{url}/container"}, str(self.proof)
        return {
            "web": {"AWS_ENDPOINT_URL_STS": url, "AWS_WEB_IDENTITY_TOKEN_FILE": proof, "AWS_ROLE_ARN": "backup"},
            "pod": container | {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": proof},
            "container": container | {"AWS_CONTAINER_AUTHORIZATION_TOKEN": "first-proof"},
            "instance": {"AWS_EC2_METADATA_DISABLED": "false"},
        }[kind] | {"AWS_EC2_METADATA_SERVICE_ENDPOINT": url}

    def respond(self, request):
        expected, headers = self.proof.read_text().strip(), request.headers
        if request.route.endswith(("/api/token", "/security-credentials/")):
            return Reply(body=expected.encode())
        proof = request.query.get("WebIdentityToken") or headers["Authorization"] or headers["X-aws-ec2-metadata-token"]
        if proof.strip() != expected:
            return error(403, "AccessDenied", f"{proof} is wrong")
        key, secret, token = self.issue()
        self.expiries[token] = time.time() + self.seconds
        expiry = datetime.datetime.fromtimestamp(self.expiries[token], datetime.timezone.utc)
        fields = {"AccessKeyId": key, "SecretAccessKey": secret, "Expiration": expiry.isoformat()}
        if request.command == "GET":
            return Reply(body=json.dumps(fields | {"Token": token}).encode())
        result = xml("Credentials", **fields, SessionToken=token)
        return Reply(body=xml("AssumeRoleWithWebIdentityResponse", AssumeRoleWithWebIdentityResult=result).encode())

    def rejection(self, request):
        """The storage's reply if the request's token has expired."""
        is_valid = time.time() < self.expiries.get(request.headers["X-Amz-Security-Token"], 0)
        return None if is_valid else error(400, "ExpiredToken")
