"""Finds the commands that rusd advises, and runs them in a shell.

test/lib/paste.py
"""
import json
import os
import re
import subprocess

from node import PATIENCE, free_ports, wait_until


def quoted(text, words):
    """Returns the first command in backquotes that runs "rusdctl WORDS"."""
    found = re.search(r"`((?:\w+= )*rusdctl %s[^`]*)`" % re.escape(words), text)
    assert found, text
    return found[1]


def logged(node, field, message=""):
    """Waits for a server log line with this field, and returns the newest value."""
    lines = wait_until(lambda: [line for line in node.log() if '"%s":' % field in line and message in line], "the log has " + field)
    return json.loads(lines[-1])[field]


def paste(ctl, command, directory, typed="", variable="ETCDCTL_ENDPOINTS", **environment):
    """Most operators export an endpoint.  Nothing listens at this one, so a command must name its own."""
    environment |= {"PATH": "%s:%s" % (os.path.dirname(os.path.abspath(ctl)), os.environ["PATH"]), variable: "127.0.0.1:%d" % free_ports(1)[0]}
    done = subprocess.run(["bash", "-c", command], cwd=directory, env=environment, input=typed, capture_output=True, text=True, timeout=2 * PATIENCE)
    assert not os.path.exists(os.path.join(directory, "ran"))
    return done


def obey(ctl, command, directory, **options):
    """Returns the output of a command that must succeed."""
    done = paste(ctl, command, directory, **options)
    assert done.returncode == 0, (command, done.stdout, done.stderr)
    return done.stdout


def obey_rusdctl(ctl, command, directory):
    """rusdctl repeats the --endpoints of its own run, so that shell cannot have had ETCDCTL_ENDPOINTS."""
    return obey(ctl, command, directory, variable="RUSDCTL_ENDPOINTS")
