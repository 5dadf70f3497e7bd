"""Patroni's DCS client, run by Patroni's own Python.  It writes through each endpoint that it reads, and prints the response's header.

test/clients/patroni_dcs.py
"""
import json
import sys


def main() -> None:
    from patroni.dcs import get_dcs
    dcs = get_dcs({"scope": "two", "name": "one", "ttl": 600, "retry_timeout": 60, "etcd3": {"hosts": sys.argv[1:]}})
    for line in sys.stdin:
        dcs._client.set_base_uri("http://" + line.strip())
        # Patroni passes over a member with a lower term, so the header would be another member's.
        header = dcs._client.put("/service/two/config", "{}", retry=dcs._retry.copy())["header"]
        dcs.get_cluster()
        print(json.dumps(header), flush=True)


if __name__ == "__main__":
    main()
