"""The actor for Patroni: the calls that its main loop makes to the DCS, on a primary and on a replica, without PostgreSQL.

test/clients/matrix/python/with_patroni.py
"""
import inspect
import logging

from patroni.dcs import get_dcs

from application import CA, CERT, KEY, PASSWORD, PREFIX, RENEWAL_S, TIMEOUT_S, TTL, URLS, USER, pause, released, say, serve, show, spawn


def connect(name):
    """With use_proxies, it keeps to these addresses."""
    settings = {"hosts": [url.netloc for url in URLS], "protocol": URLS[0].scheme, "use_proxies": True, "username": USER, "password": PASSWORD,
                "cacert": CA, "cert": CERT, "key": KEY}
    return get_dcs({"namespace": PREFIX, "scope": "data", "name": name, "ttl": TTL, "loop_wait": RENEWAL_S, "retry_timeout": TIMEOUT_S,
                    "etcd3": {key: value for key, value in settings.items() if value}})


def loop(parts, dcs, step):
    """Patroni retries whatever fails in its next cycle."""
    while True:
        try:
            step(dcs, dcs.get_cluster())
        except Exception as error:
            for part in parts:
                say("retry", part, repr(error))
        pause(RENEWAL_S)


def call(method, cluster):
    """Its versions differ in their parameters."""
    known = {"cluster": cluster, "leader": cluster.leader, "last_lsn": None}
    return method(**{name: known[name] for name in inspect.signature(method).parameters if name in known})


class Primary:
    state = "starting"

    def step(self, dcs, cluster):
        if not dcs.touch_member({"state": "running"}):
            say("retry", "lease", "could not update the member key")
        if self.state == "starting":
            if dcs.attempt_to_acquire_leader():
                self.state = "leading"
                say("held", "leader")
                spawn(lambda: loop(["watch", "leader"], connect("waiter"), Replica().step))
        elif self.state == "leading":
            if not cluster.leader or cluster.leader.name != "holder":
                self.state = "demoted"
                say("lost", "leader", "the leader key is gone")
            elif released.is_set():
                if call(dcs.delete_leader, cluster):
                    self.state = "demoted"
                else:
                    say("retry", "leader", "could not delete the leader key")
            elif not call(dcs.update_leader, cluster):
                say("retry", "leader", "could not update the leader key")


class Replica:
    has_passed = False

    def step(self, dcs, cluster):
        show("watch", {member.name: member.data["state"] for member in cluster.members if member.name not in ("holder", "waiter")})
        if not dcs.touch_member({"state": "running"}):
            say("retry", "watch", "could not update the member key")
        if cluster.is_unlocked() and not self.has_passed:
            self.has_passed = dcs.attempt_to_acquire_leader()
            say("passed" if self.has_passed else "retry", "leader")


logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
primary = connect("holder")
spawn(loop, ["lease", "leader"], primary, Primary().step)
# As set_history_value() does, but with any key.
serve(primary._client.put)
