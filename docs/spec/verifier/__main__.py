"""A second implementation of Grapevine's formats and rules, written from the specification alone.

Without files it verifies the specification's test data: the exported chain,
the expected results, damaged archives and the recorded exchange.
It exits with status 1 on a fault.

examples:
  python3 docs/spec/verifier
  python3 docs/spec/verifier --genesis genesis.json blocks-*.gva
  python3 docs/spec/verifier --genesis genesis.json --result-proof result-6f0c1a2b.pem
"""

import argparse
import json
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from binary import Fault, within
from chain import Chain, read_archive
from exchange import check_exchange
from genesis import read_genesis
from rules import Rules
from state import check_state, read_proof_file, verify_result_proof
from vectors import check_damage, check_expected
from wire import SPEC


def verify_archives(genesis: Rules, paths: Sequence[Path]) -> Chain:
    chain = None
    for path in paths:
        with within(path.name):
            chain = read_archive(genesis, path.read_bytes(), chain)
        print(f"{path.name}: valid up to block {chain.height}, {chain.tip.hex()}, rules number {chain.rules.number}")
    if chain is None:
        raise Fault("there is no archive")
    return chain


def verify_testdata(directory: Path, step: int) -> Iterator[str]:
    genesis, archives = read_genesis((directory / "genesis.json").read_bytes()), sorted(directory.glob("*.gva"))
    chain = verify_archives(genesis, archives)
    with within("chain.json"):
        yield from check_expected(chain, json.loads((directory / "chain.json").read_bytes()))
    with within("state.json"):
        yield from check_state(genesis, chain, json.loads((directory / "state.json").read_bytes()))
    for path in archives:
        with within(path.name):
            read_archive(genesis, path.read_bytes())
            yield f"{path.name}: refused {check_damage(genesis, path.read_bytes(), step)} copies with a flipped bit"
    with within("exchange.json"):
        yield from check_exchange(json.loads((directory / "exchange.json").read_bytes()))


def main() -> int:
    parser = argparse.ArgumentParser("verifier", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("archives", nargs="*", type=Path, help="consecutive archives, lowest first")
    parser.add_argument("--genesis", type=Path, metavar="FILE", help="the genesis file of the archives or the proof")
    parser.add_argument("--result-proof", type=Path, metavar="FILE", help="verify a result proof, and print what it shows")
    parser.add_argument("--testdata", type=Path, default=SPEC / "testdata", metavar="DIR", help="default: the specification's")
    parser.add_argument("--flip-every", type=int, default=499, metavar="N", help="damage every Nth byte in turn (default: 499)")
    args = parser.parse_args()
    if bool(args.archives) + bool(args.result_proof) != bool(args.genesis):
        parser.error("give --genesis with either archives or --result-proof, or none of them")
    if args.flip_every < 1:
        parser.error(f"--flip-every is {args.flip_every}, and must be at least 1")
    try:
        if args.archives:
            verify_archives(read_genesis(args.genesis.read_bytes()), args.archives)
        elif args.result_proof:
            proof = read_proof_file(args.result_proof.read_bytes())
            print(json.dumps(verify_result_proof(read_genesis(args.genesis.read_bytes()), proof)))
        else:
            for line in verify_testdata(args.testdata, args.flip_every):
                print(line)
    except (Fault, OSError, json.JSONDecodeError) as fault:
        print(f"fault: {fault}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
