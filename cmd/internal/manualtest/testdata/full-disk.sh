# A peer fills its disk, and continues with fewer blocks.
mkdir alice
mount -t tmpfs -o size=160m,mode=700 tmpfs alice
peer init --home alice --alone
fill() { head -c "$1" /dev/zero | base64 -w 60000 | peer tx submit - --wait >/dev/null; }

peer start --home alice
ready alice
fill 20M
stop alice
peer start --home alice # with a new file of blocks
ready alice
commit alice

fallocate -l $(($(df --output=avail -B1 alice | tail -1) - 60 * 1024 * 1024)) alice/filler
if peer tx submit refused --timeout 1s >refusal.txt 2>&1; then exit 1; fi
grep 'disk is too full' refusal.txt
grep 'the disk is nearly full' alice.log

# A change of the rules is never refused for its size, and so brings a block. The peer may exit before it answers.
peer chain propose --set max_block_txs=5000 --key alice-administrator.key --submit || true
if wait "${pid[alice]}"; then exit 1; fi
unset 'pid[alice]'
grep 'MiB are free below alice/ledger, and writing needs 64: make room and start again' alice.log

KEEP=20MiB
follow docs/emergencies.md#disk-full 1
run docs/emergencies.md#disk-full 2
observe docs/emergencies.md#disk-full 3
commit alice
