# One of four orderers is restored in each way, and then two at once. At last one is lost while another is faulty.
identities bob carol dave erin
peer init --home alice --orderer "$BOB,$CAROL,$DAVE" --admit "$ERIN"
peer start --home alice
join bob carol dave erin
ready alice bob carol dave erin
commit alice bob carol dave erin
ADDRESS=$(address erin)
for name in alice bob; do GRAPEVINE_API=${api[$name]} peer backup "mnt/backup/$name" --home "$name"; done

stop alice
mv alice snapshot
follow docs/emergencies.md#restoring-one-of-several-orderers 1
run docs/emergencies.md#restoring-one-of-several-orderers 2
observe docs/emergencies.md#restoring-one-of-several-orderers 3
commit alice bob carol dave erin

stop alice
rm -r alice
mv snapshot alice
follow docs/emergencies.md#restoring-a-disk-image-or-a-copy 1
run docs/emergencies.md#restoring-a-disk-image-or-a-copy 2
observe docs/emergencies.md#restoring-a-disk-image-or-a-copy 3
commit alice bob carol dave erin

stop alice
mkdir saved
cp alice/identity.key alice/genesis.json saved
rm -r alice
follow docs/emergencies.md#restoring-from-the-key-alone 1
run docs/emergencies.md#restoring-from-the-key-alone 2
observe docs/emergencies.md#restoring-from-the-key-alone 3

stop alice bob
rm -r alice bob
peer restore mnt/backup/bob --home bob
peer start --home bob --bootstrap "$ADDRESS"
run docs/emergencies.md#restoring-a-quorum-of-orderers 1
observe docs/emergencies.md#restoring-a-quorum-of-orderers 2
stop alice
run docs/emergencies.md#restoring-a-quorum-of-orderers 3
observe docs/emergencies.md#restoring-a-quorum-of-orderers 4
ready bob
commit alice bob carol dave erin

# Dave runs, but cannot vote: he has lost his votes, and without carol nobody commits his marker.
stop carol dave
peer restore --in-place --home dave
peer start --home dave
APIS=${api[alice]},${api[bob]},${api[dave]},${api[erin]} OLD=$DAVE NEW=$ERIN
observe docs/emergencies.md#a-faulty-orderer-that-still-runs 1
observe docs/emergencies.md#a-faulty-orderer-that-still-runs 2
follow docs/emergencies.md#a-faulty-orderer-that-still-runs 3
commit alice bob erin
