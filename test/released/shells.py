"""What users' shells add to every rusdctl command: exported ETCDCTL_* variables, or an alias with TLS options.

Tests clean their environment, so a wrapper adds the settings.  It leaves out those that the test sets itself.

test/released/shells.py
"""
from __future__ import annotations

import contextlib
import shlex
import tempfile
from collections.abc import Iterator
from pathlib import Path

from certs import Authority
from node import PATIENCE, Node, Tls

SHELLS = ("variables", "alias")

WRAPPER = r'''
words=("$@") options=()
# sets NAME...: does the test set one of these options?
sets() {
    local name variable
    for name; do
        variable=${name^^}
        [[ " ${words[*]} " = *" --$name"[\ =]* || -v ETCDCTL_${variable//-/_} || -v RUSDCTL_${variable//-/_} ]] && return
    done
    return 1
}
# The tests' servers have no TLS, which next to TLS options takes a scheme.
add_scheme() {
    local -n list=$1
    while [[ $list =~ ^(|.*[,=\ \"])((127\.[0-9.]+|localhost):[0-9]+.*)$ ]]; do list=${BASH_REMATCH[1]}http://${BASH_REMATCH[2]}; done
}

own_tls=(cacert cert key insecure-transport insecure-skip-tls-verify)
if [[ $1 != __complete && ! " $* " =~ $needs_bare_endpoints ]] && ! sets "${own_tls[@]}"; then
    for i in "${!words[@]}"; do
        [[ ${words[i]} = --endpoints=* ]] && add_scheme "words[$i]"
        [[ ${words[i]} = --endpoints && -v words[i+1] ]] && add_scheme "words[$((i + 1))]"
    done
    add_scheme ETCDCTL_ENDPOINTS
    add_scheme RUSDCTL_ENDPOINTS
    if [[ $shell = alias ]]; then
        options=(--cacert "$cacert" --cert "$cert" --key "$key")
    else
        export ETCDCTL_CACERT=$cacert ETCDCTL_CERT=$cert ETCDCTL_KEY=$key
        sets endpoints || export ETCDCTL_ENDPOINTS=$endpoint
    fi
fi
if [[ $shell = variables ]]; then
    export ETCDCTL_API=${ETCDCTL_API-3}
    sets dial-timeout command-timeout || export ETCDCTL_DIAL_TIMEOUT=$timeout
fi
exec -a "$0" "$real" "${options[@]}" "${words[@]}"
'''
# These print their endpoints, or find more of them, so a scheme would change the result.
NEEDS_BARE_ENDPOINTS = " (endpoint|defrag|--auto-defrag|-d|--discovery-srv|--from)[ =]"


@contextlib.contextmanager
def in_shell(shell: str, build: str) -> Iterator[str]:
    """Yields a build directory with the wrapper.  The exported endpoint belongs to a cluster with mTLS that the tests do not know."""
    top = Path(tempfile.mkdtemp())
    authority = Authority(str(top), "ca")
    cert, key = authority.issue("operator", ip="127.0.0.1")
    flags = ["--cert-file=" + cert, "--key-file=" + key, "--trusted-ca-file=" + authority.cert, "--client-cert-auth"]
    with Node(build + "/rusd", flags, tls=Tls(authority.cert, cert, key)) as other:
        settings = {"shell": shell, "real": build + "/rusdctl", "cacert": authority.cert, "cert": cert, "key": key, "endpoint": "https://" + other.endpoint,
                    "timeout": "%ds" % PATIENCE, "needs_bare_endpoints": NEEDS_BARE_ENDPOINTS}
        (top / "rusdctl").write_text("#!/bin/bash\n" + "".join("%s=%s\n" % (name, shlex.quote(value)) for name, value in settings.items()) + WRAPPER)
        # Some tests run rusdctl as another user.
        for path in top, top / "rusdctl", Path(key):
            path.chmod(0o755)
        for name in "rusd", "rusd_witness", "rusd_waldump":
            (top / name).symlink_to(Path(build, name))
        yield str(top)
