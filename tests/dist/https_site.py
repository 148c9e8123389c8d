"""https_site: an OIDC issuer and a receiver of pushes, on loopback.

Usage: https_site.py FILE. Writes a certificate and its key to that file, and prints its own URL.
"""

import base64
import json
import ssl
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

# Nobody logs in, so any point of the curve P-256 will do as a key. This is its generator.
POINT = {
    "x": "6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296",
    "y": "4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5",
}
KEY = {"kty": "EC", "crv": "P-256", "kid": "only"} | {
    name: base64.urlsafe_b64encode(bytes.fromhex(digits)).decode().rstrip("=")
    for name, digits in POINT.items()
}


class Pages(BaseHTTPRequestHandler):
    """Gives the same answer to every request: the issuer's document with its keys."""

    def do_GET(self) -> None:
        """Answer any request."""
        self.rfile.read(int(self.headers.get("Content-Length", "0")))
        url = f"https://{self.headers['Host']}"
        body = json.dumps({"issuer": url, "jwks_uri": f"{url}/keys", "keys": [KEY]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


def main(file: Path) -> None:
    """Serve until the process is ended."""
    make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout -".split()
    names = "-config", "/dev/null", "-subj", "/CN=company", "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost"
    file.write_bytes(subprocess.run([*make, *names], capture_output=True, check=True).stdout)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file)
    with ThreadingHTTPServer(("127.0.0.1", 0), Pages) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        print(f"https://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
