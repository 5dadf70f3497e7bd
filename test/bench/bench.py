#!/usr/bin/env python3
"""Speed and memory of rusd beside etcd and nghttpd, in one run on one machine.

    bench.py --server build/gcc/rusd --load build/gcc/test/bench/load [--etcd PATH] [--divide N] [PART ...]

The same client (load.c), the same requests, 256-byte values, fsync on; rival.py finds etcd, if --etcd does not say where it is. Parts: see PARTS, and
README here; all by default.  Each prints its figures; the table of all ratios and their goals is the end.

test/bench/bench.py
"""
from __future__ import annotations

import argparse
import os
import re
import sys
import traceback

import access
import common                          # noqa: F401 - where node.py is
import compaction
import corpus
import cost
import crowd
import distant
import elections
import everyday
import history
import large
import learners
import limits
import listing
import locking
import memory
import neighbours
import nodes
import rival
import scale
import scaling
import scrubbing
import short
import single
import snapshot
import stalls
import sustained
import table
import tenants
import three
import overload
import overtls
import past
import plane
import recovering
import traced
import uploads
import watching
import wholestore

PARTS = {"everyday": everyday.everyday, "everyday-10x": everyday.large,
         "throughput": single.throughput, "latency": single.latency, "sustained": sustained.sustained, "limits": limits.limits, "cost": cost.puts,
         "nodes": nodes.heartbeats, "neighbours": neighbours.neighbours, "plane": plane.at_its_limits, "tenants": tenants.tenants, "stalls": stalls.stalls,
         "recover": recovering.recovering, "idle-plane": nodes.idle_plane,
         "scale-1x": scale.small, "scale-10x": scale.large, "quota": history.quota, "scaling": scaling.scaling, "scrubbing": scrubbing.scrubbing,
         "idle-connections": scaling.idle_connections, "uploads": uploads.uploads, "tracing": traced.tracing,
         "slow": memory.slow, "idle": memory.idle,
         "tls": overtls.requests, "connections": overtls.connections,
         "cluster-put": three.puts, "cluster-get": three.gets, "cluster-latency": three.latency,
         "compaction": compaction.compaction, "list": listing.few, "list-many": listing.many, "past": past.past, "large": large.large, "written": large.written,
         "failover": elections.failover, "elections": elections.at_start, "snapshot": snapshot.transfer, "backup": snapshot.backup,
         "fanout": watching.fanout, "watch-all": watching.watch_all, "idle-watches": watching.idle_watches, "behind": watching.behind,
         "leases": watching.leases, "learners": learners.learners, "crowd": crowd.crowd, "users": access.users, "audit": access.audited, "json": access.json,
         "locks": locking.handoffs, "overload": overload.overload, "short": short.short, "distant": distant.distant,
         "whole-2gb": wholestore.small, "whole-20gb": wholestore.large,
         "corpus-quota": corpus.quota, "corpus-cpu": corpus.cpu}
WITHOUT_ETCD = {"tracing", "recover", "slow", "idle", "audit", "elections", "snapshot", "behind", "learners", "tenants", "scrubbing", "whole-20gb"}


def options() -> argparse.Namespace:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--server", required=True)
    p.add_argument("--load", required=True)
    p.add_argument("--etcd")
    p.add_argument("--divide", type=int, default=1, metavar="N", help="do an Nth of the work, to see that a part works")
    p.add_argument("parts", nargs="*", choices=[[], *PARTS], metavar="PART")
    args = p.parse_args()
    args.load = os.path.abspath(args.load)
    args.parts = args.parts or [name for name in PARTS if name != "whole-20gb"]       # it needs 50 GB of disk
    if set(args.parts) - WITHOUT_ETCD:
        args.etcd, is_rusd = rival.find_etcd(args.etcd)
        args.rival_part = 1 if is_rusd else 4
    return args


def main() -> int:
    args, found, failed = options(), [], []
    with open("/proc/cpuinfo") as f:
        model = re.search(r"^model name\s*: (.*)$", f.read(), re.M)
    print("%d cores, %s" % (os.cpu_count(), model.group(1) if model else "unknown"))
    for name in args.parts:
        try:
            for row in PARTS[name](args):
                found.append((name, row))
        except Exception:                           # the others have taken long, and are to be seen
            failed.append(name)
            print("%s failed:\n%s" % (name, traceback.format_exc()))
        sys.stdout.flush()
    print("\n%s" % ("An Nth of the work was done: the figures say only that the parts work.\n" if args.divide > 1 else ""), end="")
    table.show(found)
    if failed:
        print("\nThese parts failed: " + " ".join(failed))
    return 1 if failed else 0


sys.exit(main())
