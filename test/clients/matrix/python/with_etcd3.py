"""The actor for python-etcd3.

test/clients/matrix/python/with_etcd3.py
"""
import etcd3

from application import CA, CERT, DATA, KEY, PASSWORD, PREFIX, TIMEOUT_S, TTL, URLS, USER, Application


class Etcd3(Application):
    failed_wait = "error"

    def connect(self):
        return etcd3.client(URLS[0].hostname, URLS[0].port, ca_cert=CA, cert_cert=CERT, cert_key=KEY, user=USER, password=PASSWORD, timeout=TIMEOUT_S)

    def put(self, client, key, value):
        client.put(key, value, prev_kv=True)

    def list(self, client):
        found = client.get_prefix_response(DATA)
        return {kv.key.decode(): kv.value.decode() for kv in found.kvs}, found.header.revision

    def watch(self, client, revision):
        return ((event.key.decode(), event.value.decode()) for event in client.watch_prefix(DATA, start_revision=revision)[0])

    def register(self, client, key):
        lease = client.lease(TTL)
        client.put(key, "", lease=lease)
        return lease.id

    def renew(self, client, lease):
        return list(client.refresh_lease(lease))[0].TTL > 0

    def acquire(self, client):
        """Waits as Lock.acquire() would, which raises TypeError instead with tenacity 7 or later."""
        lock = client.lock(PREFIX[1:] + "lock", TTL)
        if lock.acquire(timeout=0):
            return lock
        events, cancel = client.watch(lock.key)
        try:
            while not lock.acquire(timeout=0):
                next(events)
        finally:
            cancel()
        return lock

    def release(self, client, lock):
        lock.etcd_client = client
        lock.release()


Etcd3().run()
