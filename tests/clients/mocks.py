"""An HTTP server on loopback that stands in for a language model or a collector of traces."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from harness import HOST


@dataclass
class Posted:
    path: str
    headers: Message
    body: bytes


@dataclass
class Mock:
    url: str = ""
    requests: list[Posted] = field(default_factory=list)
    # After these it answers 200 without a body.
    replies: list[tuple[int, bytes]] = field(default_factory=list)
    answering: threading.Event = field(default_factory=threading.Event)

    def will_say(self, *contents: str) -> None:
        self.requests.clear()
        self.replies = [(200, json.dumps({"choices": [{"message": {"content": it}}]}).encode()) for it in contents]


@contextmanager
def mock_server() -> Iterator[Mock]:
    mock = Mock()
    mock.answering.set()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            status, body = mock.replies.pop(0) if mock.replies else (200, b"")
            mock.requests.append(Posted(self.path, self.headers, self.rfile.read(int(self.headers["Content-Length"]))))
            mock.answering.wait()
            with suppress(ConnectionError):
                self.wfile.write(f"HTTP/1.1 {status} Mock\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    with ThreadingHTTPServer((HOST, 0), Handler) as server:
        mock.url = f"http://{HOST}:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield mock
        finally:
            mock.answering.set()
            server.shutdown()
