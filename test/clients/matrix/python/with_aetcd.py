"""The actor for aetcd.  Its calls run in one event loop, for which the application's threads wait.

test/clients/matrix/python/with_aetcd.py
"""
import asyncio

import aetcd

from application import DATA, PASSWORD, PREFIX, TIMEOUT_S, TTL, URLS, USER, Application, spawn

loop = asyncio.new_event_loop()


def wait(awaitable):
    async def result():
        return await awaitable
    return asyncio.run_coroutine_threadsafe(result(), loop).result()


class Aetcd(Application):
    def connect(self):
        client = aetcd.Client(URLS[0].hostname, URLS[0].port, username=USER, password=PASSWORD, timeout=TIMEOUT_S)
        wait(client.connect())
        return client

    def disconnect(self, client):
        wait(client.close())

    def put(self, client, key, value):
        wait(client.put(key.encode(), value.encode(), prev_kv=True))

    def list(self, client):
        found = wait(client.get_prefix(DATA.encode()))
        return {kv.key.decode(): kv.value.decode() for kv in found}, found.header.revision

    def watch(self, client, revision):
        events = aiter(wait(client.watch_prefix(DATA.encode(), start_revision=revision)))
        while event := wait(anext(events, None)):
            yield event.kv.key.decode(), event.kv.value.decode()

    def register(self, client, key):
        lease = wait(client.lease(TTL))
        wait(client.put(key.encode(), b"", lease=lease))
        return lease.id

    def renew(self, client, lease):
        return wait(client.refresh_lease(lease)).TTL > 0

    def acquire(self, client):
        lock = client.lock((PREFIX + "lock").encode(), TTL)
        wait(lock.acquire(timeout=None))
        return lock

    def release(self, client, lock):
        lock._client = client
        wait(lock.release())


spawn(loop.run_forever)
Aetcd().run()
