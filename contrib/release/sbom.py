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


def purl_references(purl: str) -> list[dict[str, str]]:
    return [{"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl}]


def debian_versions(document: dict[str, Any]) -> dict[tuple[str, str], str]:
    """The version of each Debian package in an SBOM, by name and architecture."""
    return {(package["name"], found[1]): package["versionInfo"] for package in document["packages"] for reference in package.get("externalRefs", [])
            if (found := re.match(r"pkg:deb/.*\?arch=(\w+)", reference["referenceLocator"]))}


class Sbom:
    """The add methods return the new element's ID.  No licence is asserted: the notices in the release files have the terms."""

    def __init__(self, version: str, epoch: int, debian_release: str) -> None:
        self.version, self.epoch, self.debian_release = version, epoch, debian_release
        self.packages: dict[str, dict[str, Any]] = {}
        self.relationships: list[dict[str, str]] = []
        # Trivy selects Debian's advisories by this element, which it recognizes by its ID.
        self.debian = self.add("OperatingSystem-debian", "debian", debian_release, primaryPackagePurpose="OPERATING_SYSTEM")

    def add(self, key: str, name: str, version: str, **fields: Any) -> str:
        identifier = "SPDXRef-" + re.sub(r"[^A-Za-z0-9.]", "-", key)
        self.packages[identifier] = {"SPDXID": identifier, "name": name, "versionInfo": version, "downloadLocation": "NOASSERTION",
                                     "licenseConcluded": "NOASSERTION", "licenseDeclared": "NOASSERTION", "filesAnalyzed": False, **fields}
        return identifier

    def add_programs(self, architecture: str, origin: str) -> str:
        return self.add("rusd-" + architecture, "rusd", self.version, primaryPackagePurpose="APPLICATION",
                        summary="The static programs for " + architecture, sourceInfo=origin)

    def add_debian_package(self, architecture: str, name: str, version: str, source: str, source_version: str) -> str:
        """Advisories name the source package.  Syft and Grype read it from the qualifier "upstream", and Trivy from sourceInfo."""
        qualifiers = urllib.parse.urlencode({"arch": architecture, "distro": "debian-" + self.debian_release, "upstream": source + "@" + source_version})
        identifier = self.add("Package-%s-%s-%s" % (name, version, architecture), name, version, supplier="Organization: Debian",
                              primaryPackagePurpose="LIBRARY", sourceInfo="built package from: %s %s" % (source, source_version),
                              externalRefs=purl_references("pkg:deb/debian/%s@%s?%s" % (name, urllib.parse.quote(version), qualifiers)))
        self.relate(self.debian, "CONTAINS", identifier)
        return identifier

    def add_build_tool(self, name: str, version: str) -> str:
        """It has no package URL, because scanners would report its vulnerabilities as the release's."""
        return self.add("tool-%s-%s" % (name, version), name, version, supplier="Organization: Debian")

    def add_rclone(self, image: str) -> str:
        """Advisories name its Go module."""
        version = image.partition("@")[0].rpartition(":")[2]
        return self.add("Package-rclone", "github.com/rclone/rclone", "v" + version, summary="The program in the chart's image " + image,
                        externalRefs=purl_references("pkg:golang/github.com/rclone/rclone@v" + version))

    def add_release_file(self, path: Path, contents: list[str]) -> str:
        identifier = self.add("file-" + path.name, path.name, self.version, packageFileName=path.name,
                              checksums=[{"algorithm": "SHA256", "checksumValue": hashlib.sha256(path.read_bytes()).hexdigest()}])
        self.relate(DOCUMENT, "DESCRIBES", identifier)
        for content in contents:
            self.relate(identifier, "CONTAINS", content)
        return identifier

    def relate(self, element: str, kind: str, other: str) -> None:
        relationship = {"spdxElementId": element, "relationshipType": kind, "relatedSpdxElement": other}
        if relationship not in self.relationships:
            self.relationships.append(relationship)

    def text(self) -> str:
        body = {"packages": list(self.packages.values()), "relationships": self.relationships}
        created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.epoch))
        # The namespace must differ between documents, and yet be reproducible.
        namespace = uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(body)).urn
        return json.dumps({"spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": DOCUMENT, "name": "rusd-" + self.version,
                           "documentNamespace": namespace, "creationInfo": {"created": created, "creators": ["Tool: rusd-make-release-" + self.version]},
                           **body}, indent=2) + "\n"
