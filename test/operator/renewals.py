"""Peer certificates, good and bad.

test/operator/renewals.py
"""
from __future__ import annotations

import os
from pathlib import Path

from certs import Authority
from machine import replace_file


class Certificates:
    def __init__(self, directory: str) -> None:
        self.directory = directory
        self.authority, self.other = Authority(directory, "ca"), Authority(directory, "other-ca")

    def install(self, name: str, kind: str) -> dict[str, str]:
        """Issues a certificate, and returns its files by flag.  With "other-ca", only this machine trusts the issuer."""
        issuer = self.other if kind == "other-ca" else self.authority
        files = issuer.issue(name, ip="127.0.0.2" if kind == "other-host" else "127.0.0.1", seconds=-60 if kind == "expired" else None)
        text = "".join(Path(path).read_text() for path in files)
        pair, trusted = (os.path.join(self.directory, name + suffix) for suffix in (".pem", "-trusted.pem"))
        replace_file(trusted, "".join(Path(authority.cert).read_text() for authority in {self.authority, issuer}))
        replace_file(pair, text[:200] if kind == "truncated" else text)
        return {"cert-file": pair, "key-file": pair, "trusted-ca-file": trusted}
