"""The actor for etcd3gw, a client of the JSON gateway.

test/clients/matrix/python/with_etcd3gw.py
"""
import etcd3gw
from etcd3gw.lease import Lease

from application import CA, CERT, DATA, KEY, PASSWORD, PREFIX, RENEWAL_S, TIMEOUT_S, TTL, URLS, USER, Application, pause


class Etcd3gw(Application):
    def connect(self):
        """The library has no login of its own."""
        client = etcd3gw.client(URLS[0].hostname, URLS[0].port, ca_cert=CA, cert_cert=CERT, cert_key=KEY, protocol=URLS[0].scheme, timeout=TIMEOUT_S)
        if USER:
            client.session.headers["Authorization"] = client.post(client.get_url("/auth/authenticate"), json={"name": USER, "password": PASSWORD})["token"]
        return client

    def disconnect(self, client):
        client.session.close()

    def put(self, client, key, value):
        client.put(key, value)

    def list(self, client):
        """It hides the header, which leaves the newest revision of the keys."""
        found = client.get_prefix(DATA)
        return {kv["key"].decode(): value.decode() for value, kv in found}, max((int(kv["mod_revision"]) for _, kv in found), default=0)

    def watch(self, client, revision):
        return ((event["kv"]["key"].decode(), event["kv"]["value"].decode()) for event in client.watch_prefix(DATA, start_revision=revision)[0])

    def register(self, client, key):
        lease = client.lease(TTL)
        client.put(key, "", lease=lease)
        return lease.id

    def renew(self, client, lease):
        return Lease(lease, client).refresh() > 0

    def acquire(self, client):
        """The library's lock does not wait."""
        lock = client.lock(PREFIX[1:] + "lock", TTL)
        while not lock.acquire():
            pause(RENEWAL_S)
        return lock

    def release(self, client, lock):
        lock.client = client
        lock.release()


Etcd3gw().run()
