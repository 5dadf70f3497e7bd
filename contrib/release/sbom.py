"""A software bill of materials in SPDX 2.3 JSON.

contrib/release/sbom.py
"""
from __future__ import annotations

import hashlib
import json
import re
import time
import urllib.parse
import uuid
from pathlib import Path
from typing import Any

DOCUMENT = "SPDXRef-DOCUMENT"


class Sbom:
    """The add methods return the new element's ID.  No licence is asserted: the notices in the release files have the terms."""

    def __init__(self, version: str, epoch: int, debian_release: str) -> None:
        self.version, self.epoch, self.debian_release = version, epoch, debian_release
        self.packages: dict[str, dict[str, Any]] = {}
        self.relationships: list[dict[str, str]] = []

    def add(self, key: str, name: str, version: str, **fields: Any) -> str:
        identifier = "SPDXRef-" + re.sub(r"[^A-Za-z0-9.]", "-", key)
        self.packages[identifier] = {"SPDXID": identifier, "name": name, "versionInfo": version, "downloadLocation": "NOASSERTION",
                                     "licenseConcluded": "NOASSERTION", "licenseDeclared": "NOASSERTION", "filesAnalyzed": False, **fields}
        return identifier

    def add_programs(self, architecture: str, origin: str) -> str:
        return self.add("rusd-" + architecture, "rusd", self.version, primaryPackagePurpose="APPLICATION",
                        summary="The static programs for " + architecture, sourceInfo=origin)

    def add_debian_source(self, name: str, version: str) -> str:
        """Debian's security tracker and snapshot.debian.org are both indexed by source package."""
        purl = "pkg:deb/debian/%s@%s?arch=source&distro=debian-%s" % (name, urllib.parse.quote(version), self.debian_release)
        return self.add("debian-%s-%s" % (name, version), name, version, supplier="Organization: Debian",
                        externalRefs=[{"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl}])

    def add_release_file(self, path: Path, contents: list[str]) -> str:
        identifier = self.add("file-" + path.name, path.name, self.version, packageFileName=path.name,
                              checksums=[{"algorithm": "SHA256", "checksumValue": hashlib.sha256(path.read_bytes()).hexdigest()}])
        self.relate(DOCUMENT, "DESCRIBES", identifier)
        for content in contents:
            self.relate(identifier, "CONTAINS", content)
        return identifier

    def relate(self, element: str, kind: str, other: str) -> None:
        self.relationships.append({"spdxElementId": element, "relationshipType": kind, "relatedSpdxElement": other})

    def text(self) -> str:
        body = {"packages": list(self.packages.values()), "relationships": self.relationships}
        created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.epoch))
        # The namespace must differ between documents, and yet be reproducible.
        namespace = uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(body)).urn
        return json.dumps({"spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": DOCUMENT, "name": "rusd-" + self.version,
                           "documentNamespace": namespace, "creationInfo": {"created": created, "creators": ["Tool: rusd-make-release-" + self.version]},
                           **body}, indent=2) + "\n"
