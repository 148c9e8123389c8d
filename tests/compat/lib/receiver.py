"""receiver: takes the records of a push exactly once, as the manual describes."""
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from nodes import client_port

PORT = client_port(10)
URL = f'http://127.0.0.1:{PORT}/'


class Handler(BaseHTTPRequestHandler):
    server: 'Receiver'

    def log_message(self, *_: object) -> None:
        pass

    def do_POST(self) -> None:
        batch = json.loads(self.rfile.read(int(self.headers['Content-Length'])))
        with self.server.lock:
            records = self.server.records.setdefault(batch['stream'], [])
            position = self.server.positions.setdefault(batch['stream'], batch['from'])
            if position == batch['from']:
                records += [record['payload'] for record in batch['records']]
                self.server.positions[batch['stream']] = batch['next']
        answer = b'' if position == batch['from'] else json.dumps({'expected': position}).encode()
        self.send_response(409 if answer else 200)
        self.send_header('Content-Length', str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)


class Receiver(ThreadingHTTPServer):
    """It starts wherever the push of a stream does, so that its records show what the push has remembered."""

    def __init__(self) -> None:
        super().__init__(('127.0.0.1', PORT), Handler)
        self.lock = threading.Lock()
        self.positions: dict[str, int] = {}
        self.records: dict[str, list[str]] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def of(self, stream: str) -> list[str]:
        return self.records.get(stream, [])
