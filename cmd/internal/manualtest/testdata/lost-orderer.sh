# The only orderer loses its ledger, and then its home. At last a peer is lost with it.
identities bob carol dave
peer init --home alice --admit "$BOB,$CAROL,$DAVE"
peer start --home alice
join bob carol dave
ready alice bob carol dave
commit alice bob carol dave
ADDRESS=$(address bob) OLD=$(id --home alice)
for name in alice dave; do GRAPEVINE_API=${api[$name]} peer backup "mnt/backup/$name" --home "$name"; done
commit alice bob carol dave

stop alice
printf damage | dd of=alice/ledger/000001.vlog bs=1 seek=60 conv=notrunc status=none
observe docs/emergencies.md#a-damaged-ledger 1
follow docs/emergencies.md#a-damaged-ledger 2
run docs/emergencies.md#a-damaged-ledger 3
observe docs/emergencies.md#a-damaged-ledger 4
commit alice bob carol dave

stop dave
rm -r dave
GRAPEVINE_API=${api[dave]}
follow docs/emergencies.md#restoring-a-member 1
run docs/emergencies.md#restoring-a-member 2
observe docs/emergencies.md#restoring-a-member 3
commit dave alice bob carol
GRAPEVINE_API=${api[alice]}

stop alice
rm -r alice
follow docs/emergencies.md#restoring-the-only-orderer 1
run docs/emergencies.md#restoring-the-only-orderer 2
observe docs/emergencies.md#restoring-the-only-orderer 3
commit alice bob carol dave

stop alice
mkdir saved
cp alice/identity.key alice/genesis.json saved
rm -r alice
follow docs/emergencies.md#restoring-from-the-key-alone 1
run docs/emergencies.md#restoring-the-only-orderer 2
observe docs/emergencies.md#restoring-the-only-orderer 3
commit alice bob carol dave

stop alice dave
rm -r alice
follow docs/emergencies.md#restoring-the-only-orderer 1
run docs/emergencies.md#restoring-the-only-orderer 2
observe docs/emergencies.md#a-peer-is-lost-too 1
stop alice
APIS=${api[bob]},${api[carol]} NEW=$BOB
observe docs/emergencies.md#a-peer-is-lost-too 2
follow docs/emergencies.md#a-peer-is-lost-too 3
commit bob carol

API=${api[bob]}
follow docs/emergencies.md#a-replaced-orderer-returns 1
follow docs/emergencies.md#a-replaced-orderer-returns 2
run docs/emergencies.md#a-replaced-orderer-returns 3
observe docs/emergencies.md#a-replaced-orderer-returns 4
commit alice bob carol
