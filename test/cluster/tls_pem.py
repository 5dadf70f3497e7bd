"""Differential test: whenever Go finds certificates or a key in a PEM file, rusd finds the same ones.

tls_pem.c and tls_pem.go read lines of a kind and paths, separated by tabs.  For each, they print "error" and a
message, or "ok" and the digests of what they loaded.  doc/reference/tls.md lists the differences that are allowed here.

test/cluster/tls_pem.py
"""
import collections
import os
import random
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from certs import RSA, openssl
from node import missing

pytestmark = [pytest.mark.long, pytest.mark.busy]

FILES = int(os.environ.get("ROUNDS") or 4000)
BOM = b"\xef\xbb\xbf"
EC_PARAMETERS = b"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"
JUNK = [b"", b" ", b"\t", b"# comment", b"Bag-Attributes", b"0 s:CN = x", b"Comment: x", b"Proc-Type: 4,ENCRYPTED", b"---", b"=", b"\0x",
        b"-----BEGIN CERTIFICATE-----", b"-----END CERTIFICATE-----", b"-----BEGIN ", b"-----END X-----", "Zürich".encode(),
        b"-----BEGIN X-----\n-----END X-----", b"-----BEGIN X-----\n!\n-----END X-----", EC_PARAMETERS]
LABELS = [b"CERTIFICATE", b"TRUSTED CERTIFICATE", b"CA", b"", b"PRIVATE KEY", b"RSA PRIVATE KEY", b"ENCRYPTED PRIVATE KEY", b"XPRIVATE KEY",
          b"PUBLIC KEY", b"RSA PUBLIC KEY"]


def edit_line(rng, text):
    """Adds no base64 data, because Go and OpenSSL notice different kinds of corruption in keys."""
    lines = text.split(b"\n")
    markers = [i for i, line in enumerate(lines) if b"-----" in line]
    i = rng.choice(markers) if markers and rng.random() < 0.5 else rng.randrange(len(lines))
    line, cut, junk = lines[i], rng.randint(0, len(lines[i])), rng.choice(JUNK)
    lines[i:i + 1] = rng.choice([[], [line] * (2 if i in markers else 1), [junk, line], [line, junk], [line, b""], [b"  " + line], [line + b" \t"], [BOM + line], [b"#" + line],
                                 [line[:cut] + rng.choice([b" ", b"\n", b"\r", b"\t"]) + line[cut:]], [line[:cut]], [line.rstrip(b"=")]])
    return b"\n".join(lines)


def edit_file(rng, text):
    width = rng.choice([1, 63, 76, 9999])
    return rng.choice([
        lambda: text.replace(b"\n", rng.choice([b"\r\n", b"\n\n", b" \n", b"\r\r\n", b"\n  "])),
        lambda: re.sub(rb"(?m)^(?!-)", b"    ", text),
        lambda: re.sub(rb"(?m)(?:^[\w+/=]+\n)+", lambda m: re.sub(rb"(.{1,%d})" % width, rb"\1\n", m[0].replace(b"\n", b"")), text),
        lambda: text.replace(b"-----\n-----", b"----------", 1),
        lambda: text.rstrip(),
        lambda: text[:rng.randint(0, len(text))],
        lambda: BOM + text,
    ])()


def mutate(rng, blocks):
    label = rng.choice(LABELS)
    text = b"".join(re.sub(rb"(-----(?:BEGIN|END) )[^-]*", lambda m: m[1] + label, block) if rng.random() < 0.1 else block for block in blocks)
    for _ in range(rng.randint(0, 3)):
        text = rng.choice([edit_line, edit_line, edit_file])(rng, text)
    return text


def for_go(text):
    """Removes what rusd tolerates around BEGIN and END, and what would make Go ignore the block."""
    def clean(line):
        line = line.removeprefix(BOM) if line.startswith(BOM + b"-----BEGIN ") else line
        visible = re.sub(rb"[^!-~]+$", b"", line)
        return line if re.fullmatch(rb"[ \t]*\r?", line[len(visible):]) else visible
    return b"\n".join(map(clean, text.split(b"\n"))).removesuffix(b"\r")


def identity(authority, name, keys):
    """Returns the certificate, the forms of its private key, and the forms of its public key."""
    cert, key = authority.issue(name, keys=keys)

    def convert(*words):
        openssl(*words, "-in", key, "-out", authority.path("converted"))
        return Path(authority.path("converted")).read_bytes()
    private, public = [convert("pkey")], [convert("pkey", "-pubout"), Path(cert).read_bytes()]
    if name != "ed25519":
        private.append(convert("pkey", "-traditional"))
    if name == "rsa":
        public.append(convert("rsa", "-RSAPublicKey_out"))
    return Path(cert).read_bytes(), private, public


def make_case(rng, identities, ca):
    (cert, private, public), (other, other_private, other_public) = rng.sample(identities, 2)
    key = rng.choice(private)
    combined = mutate(rng, rng.choice([[cert, ca, key], [key, cert, ca], [EC_PARAMETERS, key, cert]]))
    return rng.choice([
        ("pair", mutate(rng, [cert, ca, other]), key),
        ("pair", cert, mutate(rng, [key, rng.choice(other_private)])),
        ("pair", combined, combined),
        ("ca", mutate(rng, [ca, cert, other][:rng.randint(1, 3)])),
        ("private", mutate(rng, [key, rng.choice(other_private)])),
        ("public", mutate(rng, [rng.choice(public), rng.choice(other_public)])),
    ])


def load_all(argv, directory, cases, prepare):
    os.mkdir(directory)
    lines = []
    for number, (kind, *texts) in enumerate(cases):
        paths = [Path(directory, "%d.%d" % (number, i)) for i in range(len(texts))]
        for path, text in zip(paths, texts, strict=True):
            path.write_bytes(prepare(text))
        lines.append("\t".join([kind, *map(str, paths)]) + "\n")
    return subprocess.check_output(argv, input="".join(lines), text=True, env=dict(os.environ, CGO_ENABLED="0")).splitlines()


def test_same_as_go(build, authority, directory, seed):
    go, rng = shutil.which("go") or missing("go"), random.Random(seed)
    identities = [identity(authority, name, keys) for name, keys in (("ec", None), ("rsa", RSA), ("ed25519", ("ed25519",)))]
    cases = [make_case(rng, identities, Path(authority.cert).read_bytes()) for _ in range(FILES)]
    ours = load_all([build + "/test/cluster/tls_pem"], directory + "/rusd", cases, bytes)
    theirs = load_all([go, "run", Path(__file__).with_suffix(".go")], directory + "/go", cases, for_go)
    outcomes, wrong = collections.Counter(), []
    for number, (case, our, their) in enumerate(zip(cases, ours, theirs, strict=True)):
        found, wanted = our.split(), their.split()
        go_reads = wanted[0] == "ok" and len(wanted) > 1
        outcomes[case[0], go_reads, found[0]] += 1
        if "?" in wanted:       # Go would send an entry that its own clients reject
            found, wanted = [x for x in found if x in wanted], [x for x in wanted if x != "?"]
        if go_reads and found != wanted:
            wrong.append("%d: Go: %s; rusd: %s" % (number, their, our))
        elif our.startswith("error") and not re.match(r"error %s/rusd/%d\.\d: (line \d+: |no |file is empty|key does not match)" % (re.escape(directory), number), our):
            wrong.append("%d: no cause: %s" % (number, our))
    print(sorted(outcomes.items()))
    assert not wrong, "\n".join(wrong[:20])
    for kind in ("pair", "ca", "private", "public"):
        assert outcomes[kind, True, "ok"] > 0 and outcomes[kind, False, "error"] > 0
