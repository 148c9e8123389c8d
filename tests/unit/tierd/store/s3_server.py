"""A small S3 service in memory, for tests. It checks signatures, and can fail.

Usage: s3_server.py
Prints its port. The bucket is "bucket", the keys are AK and SK. With RO instead of AK, nothing can
be stored or deleted. After `PUT /archive/TEXT`, objects with TEXT in their names cannot be read,
until the next such request. `GET /names` lists all objects. `PUT /fail/KIND/N` makes the N-th
request after it fail. KIND is one of these:

  500, 503, 403, 409  answers with this status
  400            answers that it waited too long for the request
  reset          closes the connection without doing anything
  lost           does what was asked, but sends no answer
  half           sends half of the answer
  slow           answers a moment later
  stale          leaves the newest object out of a list
  empty          sends a page of a list without objects, though there are more

Some kinds last until the next `PUT /fail/`:

  clock          its clock is an hour ahead
  region         the bucket is in the region mock-1
  locked         objects are locked for a while, so it wants their MD5 sums
  whole          sends whole objects, also when only a part is wanted
  unsorted       lists objects in the order in which they were stored
  restarts       ignores where a list should begin
  uncut          never says that a list goes on
  blind          lists nothing
  sizeless       lists each object with the size 0
  full           has 3,000 other objects, and refuses all but the next N requests
  keyless        answers the next N requests for the keys of a role with 503
  expired        the first keys of the role have expired

/sts and /agent give the keys of a role for an hour, for a token that begins with "good". Their
session token is NUMBER/TOKEN.

After `PUT /fail/tls/0`, new connections need TLS. The certificate is written to $AWS_CA_BUNDLE.
"""

import base64
import hashlib
import hmac
import json
import os
import ssl
import subprocess
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape

SECRET = "SK"
SKEW_S_MAX = 900
ERRORS = {
    400: "RequestTimeout",
    403: "AccessDenied",
    409: "OperationAborted",
    500: "InternalError",
    503: "SlowDown",
}
OTHERS = {f"some/prefix/ {number}": b"" for number in range(3000)}


class State:
    """What the service knows."""

    objects: dict[str, bytes] = {}
    sessions: list[str] = []
    newest = ""
    archived = ""
    kind = ""
    left = 0
    tls: ssl.SSLContext | None = None

    @classmethod
    def fails(cls, kinds: str) -> bool:
        """Return whether this request is the one to fail, in one of these ways."""
        return cls.left == 0 and cls.kind in kinds.split()


def make_certificate(file: str) -> ssl.SSLContext:
    """Write a certificate for the loopback address, and return a context that uses it."""
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=127.0.0.1 -keyout".split()
    subprocess.run([*command, f"{file}.key", "-out", file], capture_output=True, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file, f"{file}.key")
    return context


def digest(key: bytes, text: str) -> bytes:
    """Return the keyed hash of a text."""
    return hmac.new(key, text.encode(), hashlib.sha256).digest()


class Handler(BaseHTTPRequestHandler):
    """Answers the requests of one connection."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, format: str, *args: object) -> None:
        """Print nothing."""

    def clock(self) -> float:
        """Return the time of the service."""
        return time.time() + (3600 if State.kind == "clock" else 0)

    def date_time_string(self, timestamp: float | None = None) -> str:
        """Return the header Date."""
        return formatdate(timestamp if timestamp is not None else self.clock(), usegmt=True)

    def answer(self, status: int, body: bytes = b"", headers: dict[str, str] | None = None) -> None:
        """Send an answer, or what is left of it if it is to fail."""
        if State.fails("lost"):
            self.close_connection = True
            return
        is_half = State.fails("half")
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body) + (1 if is_half else 0)))
        self.end_headers()
        self.wfile.write(body[: len(body) // 2] if is_half else body)
        self.close_connection = self.close_connection or is_half

    def refuse(self, status: int, code: str, more: str = "") -> None:
        """Answer with an error."""
        text = f"<?xml version='1.0'?>\n<Error><Code>{code}</Code>{more}</Error>"
        self.answer(status, text.encode())

    def problem(self, body: bytes) -> tuple[int, str, str] | None:
        """Check who asks, as S3 does."""
        region = "mock-1" if State.kind == "region" else "us-east-1"
        signature = self.headers.get("Authorization", " =").split(" ", 1)[1]
        fields = dict(part.strip().split("=", 1) for part in signature.split(","))
        key, day, named, service, _ = (fields.get("Credential", "") + "////").split("/")[:5]
        date = self.headers.get("x-amz-date", "19700101T000000Z")
        signed = time.mktime(time.strptime(date, "%Y%m%dT%H%M%SZ")) - time.timezone
        session = self.headers.get("x-amz-security-token", "")
        if State.kind == "expired" and session.startswith("1/"):
            return 400, "ExpiredToken", ""
        if key not in ("AK", "RO") and (key != "ROLE" or session not in State.sessions):
            return 403, "InvalidAccessKeyId", ""
        if key == "RO" and self.command != "GET":
            return 403, "AccessDenied", ""
        if named != region:
            return 400, "AuthorizationHeaderMalformed", f"<Region>{region}</Region>"
        if abs(signed - self.clock()) > SKEW_S_MAX:
            return 403, "RequestTimeTooSkewed", ""
        parts = urlsplit(self.path)
        pairs = sorted(parse_qsl(parts.query, keep_blank_values=True))
        query = "&".join(f"{quote(name, '')}={quote(value, '')}" for name, value in pairs)
        content = hashlib.sha256(body).hexdigest()
        names = fields["SignedHeaders"]
        headers = "".join(f"{name}:{self.headers[name]}\n" for name in names.split(";"))
        request = f"{self.command}\n{parts.path}\n{query}\n{headers}\n{names}\n{content}"
        scope = f"{day}/{region}/{service}/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        secret = ("AWS4" + SECRET).encode()
        for part in (day, region, service, "aws4_request"):
            secret = digest(secret, part)
        if digest(secret, text).hex() != fields["Signature"]:
            return 403, "SignatureDoesNotMatch", ""
        return None

    def setup(self) -> None:
        """Begin a connection."""
        if State.tls:
            self.request = State.tls.wrap_socket(self.request, server_side=True)
        super().setup()

    def serve(self) -> None:
        """Answer any request."""
        body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
        if self.path.startswith("/fail/"):
            # The state changes first: the next request may come as soon as the answer is sent.
            _, _, State.kind, left = self.path.split("/")
            State.left = int(left)
            if State.kind == "tls":
                State.tls = make_certificate(os.environ["AWS_CA_BUNDLE"])
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
            return
        if self.path == "/names":
            self.answer(200, "\n".join(sorted(State.objects)).encode())
            return
        if self.path.startswith("/archive/"):
            State.archived = self.path.removeprefix("/archive/")
            self.answer(200)
            return
        State.left -= 1
        if (self.command, self.path) in (("POST", "/sts"), ("GET", "/agent")):
            self.give_keys(body)
            return
        if State.fails("reset"):
            self.close_connection = True
            return
        if State.fails("slow"):
            time.sleep(0.2)
        if State.fails("400 403 409 500 503"):
            self.refuse(int(State.kind), ERRORS[int(State.kind)])
            return
        if State.fails("kms"):
            self.refuse(403, "AccessDenied", "<Message>no &quot;kms:Decrypt&quot;\n here</Message>")
            return
        problem = self.problem(body)
        if State.kind == "full" and State.left < 0:
            problem = 403, "AccessDenied", ""
        if problem:
            self.refuse(*problem)
            return
        path = unquote(urlsplit(self.path).path)[1:]
        in_host, is_virtual, _ = self.headers["Host"].partition(".localhost")
        bucket, _, key = (f"{in_host}/{path}" if is_virtual else path).partition("/")
        if bucket != "bucket":
            self.refuse(404, "NoSuchBucket")
        elif not key:
            self.list()
        elif self.command == "PUT" and State.kind == "locked" and not self.has_sum(body):
            self.refuse(400, "InvalidRequest")
        elif self.command == "PUT":
            State.objects[key] = body
            State.newest = key
            self.answer(200)
        elif self.command == "DELETE":
            State.objects.pop(key, None)
            self.answer(204)
        elif key not in State.objects:
            self.refuse(404, "NoSuchKey")
        elif State.archived and State.archived in key:
            self.refuse(403, "InvalidObjectState")
        else:
            self.get(State.objects[key])

    def give_keys(self, body: bytes) -> None:
        """Answer as STS does, or the agent of EKS Pod Identity."""
        token = self.headers.get("Authorization", "")
        if self.path == "/sts":
            form = dict(parse_qsl(body.decode()))
            token = form.pop("WebIdentityToken")
            assert self.headers["Content-Type"] == "application/x-www-form-urlencoded"
            assert form == {
                "Action": "AssumeRoleWithWebIdentity",
                "Version": "2011-06-15",
                "RoleArn": "arn:aws:iam::1:role/a+b",
                "RoleSessionName": "railgun",
            }
        if State.kind == "keyless" and State.left >= 0:
            self.refuse(503, "ServiceUnavailable")
            return
        if not token.startswith("good"):
            self.refuse(400, "InvalidIdentityToken", f"<Message>cannot use {token}</Message>")
            return
        State.sessions.append(f"{len(State.sessions) + 1}/{token}")
        keys = {
            "AccessKeyId": "ROLE",
            "SecretAccessKey": SECRET,
            "SessionToken" if self.path == "/sts" else "Token": State.sessions[-1],
            "Expiration": time.strftime("%FT%TZ", time.gmtime(self.clock() + 3600)),
        }
        items = "".join(f"<{name}>{value}</{name}>" for name, value in keys.items())
        text = f"<Credentials>{items}</Credentials>" if self.path == "/sts" else json.dumps(keys)
        self.answer(200, text.encode())

    def has_sum(self, body: bytes) -> bool:
        """Return whether the request has the right MD5 sum."""
        expected = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
        return bool(self.headers.get("Content-MD5") == expected)

    def get(self, content: bytes) -> None:
        """Send an object or a part of it."""
        first, _, last = self.headers.get("Range", "bytes=-").removeprefix("bytes=").partition("-")
        if not first or State.kind == "whole":
            self.answer(200, content)
        elif int(first) >= len(content):
            size = f"<ActualObjectSize>{len(content)}</ActualObjectSize>"
            self.refuse(416, "InvalidRange", size)  # MinIO sends no Content-Range
        else:
            end = min(int(last) + 1, len(content)) if last else len(content)
            place = {"Content-Range": f"bytes {first}-{end - 1}/{len(content)}"}
            self.answer(206, content[int(first) : end], place)

    def list(self) -> None:
        """Send a list of objects."""
        query = dict(parse_qsl(urlsplit(self.path).query, keep_blank_values=True))
        hidden = State.newest if State.fails("stale") else ""
        objects = State.objects | (OTHERS if State.kind == "full" else {})
        after = query.get("continuation-token", "+/" + query.get("start-after", ""))[2:]
        after = "" if State.kind == "restarts" else after
        if State.kind in ("blind", "sizeless"):
            objects = {} if State.kind == "blind" else dict.fromkeys(objects, b"")
        keys = [
            key
            for key in (objects if State.kind == "unsorted" else sorted(objects))
            if key.startswith(query["prefix"]) and key > after and key != hidden
        ]
        page = [] if State.fails("empty") else keys[: int(query["max-keys"])]
        items = "".join(
            f"<Contents><Key>{escape(quote(key))}</Key><LastModified>now</LastModified>"
            f"<ETag>&quot;1&quot;</ETag><Size>{len(objects[key])}</Size></Contents>"
            for key in page
        )
        cut = "true" if len(page) < len(keys) and State.kind != "uncut" else "false"
        token = f"<NextContinuationToken>+/{page[-1] if page else after}</NextContinuationToken>"
        text = (
            '<?xml version="1.0"?>\n<ListBucketResult xmlns="x"><Name>bucket</Name><Prefix/>'
            f"<IsTruncated>{cut}</IsTruncated>{token if cut == 'true' else ''}{items}"
            "</ListBucketResult>"
        )
        self.answer(200, text.encode())

    do_GET = do_PUT = do_POST = do_DELETE = serve


def main() -> None:
    """Serve until the process is killed."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.daemon_threads = True
    print(server.server_port, flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
