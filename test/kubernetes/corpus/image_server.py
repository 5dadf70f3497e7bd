"""A container registry on loopback that has every image, so that the kubelet reports real pulls and digests.

All images run stand_in.c.  A tag that ends in -once, -crashing or -silent selects that behaviour, and one that ends in -missing is not found.

test/kubernetes/corpus/image_server.py
"""
from __future__ import annotations

import hashlib
import http.server
import io
import json
import os
import subprocess
import tarfile
import tempfile
import threading
from typing import Any

OCI = "application/vnd.oci.image."


def layer() -> bytes:
    archive = io.BytesIO()
    with tempfile.TemporaryDirectory() as root, tarfile.open(fileobj=archive, mode="w") as tar:
        os.mkdir(root + "/bin")
        subprocess.run(["cc", "-static", "-s", "-O", "-o", root + "/bin/sh", os.path.join(os.path.dirname(__file__), "stand_in.c")], check=True)
        os.symlink("sh", root + "/bin/bash")
        tar.add(root + "/bin", "bin")
    return archive.getvalue()


class Registry(http.server.ThreadingHTTPServer):
    """Serves until the process exits."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.blobs: dict[str, tuple[str, bytes]] = {}
        self.layer = self.add("layer.v1.tar", layer())
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def add(self, kind: str, content: bytes) -> dict[str, Any]:
        digest = "sha256:" + hashlib.sha256(content).hexdigest()
        self.blobs[digest] = OCI + kind, content
        return {"mediaType": OCI + kind, "digest": digest, "size": len(content)}

    def manifest(self, path: str) -> str:
        """Returns the digest."""
        run = {"Entrypoint": ["/bin/sh"], "Env": ["PATH=/bin", "STAND_IN=" + path.rpartition("-")[2]], "Labels": {"path": path}}
        config = {"architecture": "amd64", "os": "linux", "config": run, "rootfs": {"type": "layers", "diff_ids": [self.layer["digest"]]}}
        manifest = {"schemaVersion": 2, "config": self.add("config.v1+json", json.dumps(config).encode()), "layers": [self.layer]}
        return self.add("manifest.v1+json", json.dumps(manifest).encode())["digest"]


class Handler(http.server.BaseHTTPRequestHandler):
    server: Registry

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        if path.endswith("-missing"):
            self.send_error(404)
            return
        digest = path.rpartition("/")[2] if "/sha256:" in path else self.server.manifest(path)
        kind, content = self.server.blobs[digest]
        self.send_response(200)
        for header in (("Content-Type", kind), ("Content-Length", str(len(content))), ("Docker-Content-Digest", digest)):
            self.send_header(*header)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(content)

    do_HEAD = do_GET

    def log_message(self, *_: Any) -> None:
        pass
