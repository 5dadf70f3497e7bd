"""The actor for rusdctl: commands that a script restarts when they fail.  MATRIX_RUSDCTL names the program.

test/clients/matrix/python/with_rusdctl.py
"""
import base64
import json
import os
import signal
import subprocess

from application import CA, CERT, DATA, KEY, PASSWORD, PREFIX, TIMEOUT_S, TTL, USER, pause, released, say, serve, show, spawn

SETTINGS = {"endpoints": os.environ["MATRIX_ENDPOINTS"], "user": USER, "password": PASSWORD, "cacert": CA, "cert": CERT, "key": KEY,
            "command-timeout": "%ds" % TIMEOUT_S, "dial-timeout": "%ds" % TIMEOUT_S}
COMMAND = [os.environ["MATRIX_RUSDCTL"], *("--%s=%s" % pair for pair in SETTINGS.items() if pair[1])]


def start(*words):
    return subprocess.Popen([*COMMAND, *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def run(*words):
    process = start(*words)
    output, complaints = process.communicate()
    if process.returncode != 0:
        raise RuntimeError(complaints)
    return output


def persist(part, *words):
    while True:
        try:
            return run(*words)
        except RuntimeError as error:
            say("retry", part, error)
            pause()


def report_end(verb, part, process):
    say(verb, part, process.communicate()[1], "status %d" % process.returncode)
    pause()


def decoded(kvs):
    return {base64.b64decode(kv["key"]).decode(): base64.b64decode(kv["value"]).decode() for kv in kvs}


def pass_on_warnings(process):
    for line in process.stderr:
        say("retry", "watch", line)


def keep_view():
    while True:
        found = json.loads(persist("watch", "get", DATA, "--prefix", "-w", "json"))
        view = decoded(found.get("kvs", []))
        show("watch", view)
        process = start("watch", DATA, "--prefix", "--rev=%d" % (found["header"]["revision"] + 1), "-w", "json")
        spawn(pass_on_warnings, process)
        for line in process.stdout:
            view |= decoded(event["kv"] for event in json.loads(line)["Events"] or [])
            show("watch", view)
        say("error", "watch", "status %d" % process.wait())
        pause()


def keep_lease():
    while True:
        lease = persist("lease", "lease", "grant", str(TTL)).split()[1]
        persist("lease", "put", PREFIX + "lease", "", "--lease", lease)
        report_end("error", "lease", start("lease", "keep-alive", lease))


def acquire(verb, part, *words):
    """Both commands print their key once they hold it."""
    while not (process := start(*words)).stdout.readline():
        report_end(verb, part, process)
    return process


def hold(part, *words):
    def wait():
        acquire("error", part, *words)
        say("passed", part)

    def release():
        released.wait()
        holder.send_signal(signal.SIGINT)
    holder = acquire("retry", part, *words)
    say("held", part)
    spawn(wait)
    spawn(release)
    if holder.wait() != 0 or not released.is_set():
        report_end("lost", part, holder)


spawn(keep_view)
spawn(keep_lease)
spawn(hold, "lock", "lock", PREFIX + "lock", "--ttl=%d" % TTL)
spawn(hold, "elect", "elect", PREFIX + "election", "candidate")
serve(lambda key, value: run("put", key, value, "--prev-kv"))
