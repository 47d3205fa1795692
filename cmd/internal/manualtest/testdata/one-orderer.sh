# An open network is created and backed up. Its orderer is then restored carelessly, which forks the chain.
run docs/network.md#an-open-network 1
cp alice/genesis.json .
ADDRESS=$(address alice)
run docs/network.md#an-open-network 2
join dave
ready alice bob dave
commit alice bob dave

observe docs/operations.md#monitoring 1
observe docs/operations.md#monitoring 2

follow docs/proofs.md#proofs 1
ln -s "$ROOT/proof" .
run docs/proofs.md#how-to-verify-it 1

stop bob
rm -r bob/ledger
follow docs/archives.md#archives 1
follow docs/archives.md#archives 2
follow docs/archives.md#archives 3
peer start --home bob
ready bob

follow docs/pruning.md#pruning 1
mkdir -p mnt/backup
follow docs/backups.md#backups 1
follow docs/backups.md#backups 2

# The backup is current, so the orderer continues.
stop alice
peer ledger verify --home alice
rm -r alice
peer restore mnt/backup/alice --home alice
peer start --home alice
ready alice

# Only dave gets block 2, and is down when the lock is reset: the manual warns against that.
stop bob
commit alice dave
stop dave alice
rm -r alice
peer restore mnt/backup/alice --home alice
peer start --home bob
peer start --home alice --reset-lock --alone --bootstrap "$(address bob)"
ready alice
commit alice bob
peer start --home dave --bootstrap "$(address alice),$(address bob)"
for name in alice bob dave; do eventually reports "$name" halted; done

# The administrator continues the branch of alice and bob, and dave gives up his block.
observe docs/emergencies.md#a-network-that-has-halted 1
read -r HEIGHT ID < <(peer block get 2 -o json | jq -r '.header | "\(.height) \(.id)"')
stop alice
GRAPEVINE_API=${api[bob]}
APIS=${api[bob]},${api[dave]} OLD=$(id --home alice) NEW=$(id --home bob)
observe docs/emergencies.md#a-network-that-has-halted 2
follow docs/emergencies.md#a-network-that-has-halted 3
commit bob
follow docs/emergencies.md#a-network-that-has-halted 4

GRAPEVINE_API=${api[dave]} ADDRESS=$(address bob)
observe docs/emergencies.md#a-peer-on-an-abandoned-branch 1
stop dave
run docs/emergencies.md#a-peer-on-an-abandoned-branch 2
observe docs/emergencies.md#a-peer-on-an-abandoned-branch 3
commit dave bob
