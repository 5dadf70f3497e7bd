#!/usr/bin/env python3
"""Hold random conversations (talks.py) with etcd and with rusd, and say where the answers differ.  The output is TAP.

Each is recorded with etcd and replayed with rusd.  If it differs twice, all steps are left out that the difference does not need, and the rest is kept
as a file that vectors.py replays.

    compare.py --server build/gcc/rusd [--etcd .../etcd] [--kind KIND] [--seed N] [--seconds N]

test/conformance/compare.py
"""
from __future__ import annotations

import argparse, itertools, json, os, signal, subprocess, sys, time
from typing import Any, NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(1, os.path.join(HERE, "..", "lib"))

import vectors                                                          # noqa: E402
from node import Failure                                                # noqa: E402
from talks import KINDS, Step                                           # noqa: E402
from trio import Trio                                                   # noqa: E402

FLAGS = vectors.PLACE + " --unsafe-no-fsync"
KEPT = "build/compare"
CUTTING = 60.0          # seconds at most to find the steps that a difference needs
FAILED = (KeyError, RuntimeError, OSError, Failure)           # of a recording
MANY = 1 << 20          # items: more than ever come


class Difference(NamedTuple):
    steps: list[Step]           # up to the one that differs
    recorded: list[Step]        # the same with the answers of etcd
    text: str                   # the last step, and both answers


def counted(step: Step, answer: dict[str, Any] | None) -> Step:
    """The step with its answer.  Whoever replays it waits for as many items as came."""
    if "for" not in step.get("recv", {}):
        return step if answer is None else dict(step, expect=answer)
    items = [item for item in answer.get("items", []) if item != "nothing more came"]
    return dict(step, recv={"items": len(items), "timeout": 5}, expect=dict(answer, items=items))


class Pair:
    """etcd and rusd, started anew for each conversation.  members: more than one: a Trio of each."""

    def __init__(self, etcd: str, rusd: str, flags: list[str], members: int) -> None:
        self.etcd, self.rusd, self.flags, self.members = etcd, rusd, flags, members

    def start(self, program: str, flags: list[str]) -> vectors.Server | Trio:
        return vectors.Server(program + FLAGS, flags, None) if self.members == 1 else Trio(program, flags)

    def record(self, steps: list[Step]) -> list[Step]:
        """With the answers of etcd.  Fails if a step needs one that was left out, or if etcd ends by itself."""
        servers = []

        def serve(flags: list[str]) -> vectors.Server | Trio:
            servers.append(self.start(self.etcd, flags))
            return servers[0]
        asked = [dict(s, recv={"items": MANY, "timeout": s["recv"]["for"]}) if "for" in s.get("recv", {}) else s for s in steps]
        answers, _ = vectors.run({"flags": self.flags, "steps": asked}, serve, recording=True)
        if any(process.returncode != -signal.SIGKILL for process in servers[0].processes()):           # by which they are removed
            raise RuntimeError("etcd has ended")
        return [counted(*pair) for pair in zip(steps, answers)]

    def difference(self, steps: list[Step]) -> Difference | None:
        recorded = self.record(steps)
        _, found = vectors.run({"flags": self.flags, "steps": recorded}, lambda flags: self.start(self.rusd, flags))
        return Difference(steps[:found[0][0]], recorded[:found[0][0]], found[0][1]) if found else None

    def cut(self, found: Difference) -> Difference:
        """Leaves out what it does not need: halves, quarters, and at last single steps."""
        end, size = time.monotonic() + CUTTING, len(found.steps) // 2
        while size > 0:
            at = 0
            while at < len(found.steps) - 1 and time.monotonic() < end:
                try:
                    fewer = self.difference(found.steps[:at] + found.steps[min(at + size, len(found.steps) - 1):])
                except FAILED:
                    fewer = None
                found, at = (fewer, at) if fewer else (found, at + size)
            size //= 2
        return found


def compare(etcd: str, rusd: str, kind: str, seed: int, number: int) -> bool:
    """Whether they answer the same."""
    talk, name = KINDS[kind](seed), "%s-%d" % (kind, seed)
    pair = Pair(etcd, rusd, talk.flags, talk.members)
    try:
        first = pair.difference(talk.steps)
        found = first and pair.difference(first.steps)
    except FAILED as error:
        print("ok %d - KIND=%s SEED=%d # SKIP %r" % (number, kind, seed, error), flush=True)
        return True
    print("%s %d - KIND=%s SEED=%d" % ("not ok" if found else "ok", number, kind, seed), flush=True)
    last = pair.cut(found) if found else first
    if found:
        os.makedirs(KEPT, exist_ok=True)
        vectors.write("%s/%s.json" % (KEPT, name), {"name": name, "flags": talk.flags, "steps": last.recorded})
        print("# %s/%s.json:\n%s" % (KEPT, name, "\n".join("#   " + json.dumps(step) for step in last.steps[:-1])))
    elif first:
        print("# this differed once, and not again:")
    if last:
        vectors.explain([(len(last.steps), last.text)])
    return not found


def main() -> int:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--server", required=True, help="the program rusd")
    p.add_argument("--etcd", help="the program etcd, 3.7; without it one is built")
    p.add_argument("--kind", choices=KINDS, help="only conversations about this")
    p.add_argument("--seed", type=int, help="only this one; otherwise there are others each time")
    p.add_argument("--seconds", type=float, default=120, help="begin no further conversation after this time")
    args = p.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    # pytest imports this file too, and modules of test/bench would hide test modules of the same name.
    sys.path.insert(1, os.path.join(HERE, "..", "bench"))
    from rival import find_etcd
    etcd, _ = find_etcd(args.etcd)
    if "etcd Version: 3.7" not in subprocess.run([etcd, "--version"], capture_output=True, text=True, check=True).stdout:
        raise SystemExit("only etcd 3.7 answers as rusd has to")
    vectors.NAMED.discard("hash")                   # that of HashKV is the same number everywhere
    end, same = time.monotonic() + args.seconds, []
    for seed in itertools.count(int(time.time())) if args.seed is None else [args.seed]:
        for kind in [args.kind] if args.kind else KINDS:
            if args.seed is not None or time.monotonic() < end:
                same.append(compare(etcd, args.server, kind, seed, len(same) + 1))
        if time.monotonic() >= end:
            break
    print("1..%d" % len(same))
    return 0 if same and all(same) else 1


if __name__ == "__main__":
    sys.exit(main())
