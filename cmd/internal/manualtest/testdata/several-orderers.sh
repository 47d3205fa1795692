# A network grows from one orderer to four, and then loses two of them.
identities bob carol dave erin frank grace
peer init --home alice --admit "$BOB,$CAROL,$DAVE,$ERIN,$GRACE"
peer start --home alice
join bob carol dave erin grace
ready alice bob carol dave erin grace

follow docs/rules.md#changing-the-rules 1
follow docs/rules.md#changing-the-rules 2
join frank
peer chain propose --admit "$FRANK" --key alice-administrator.key --submit
ready frank
follow docs/orderers.md#several-orderers 1
commit alice bob carol dave
observe docs/orderers.md#several-orderers 2
follow docs/orderers.md#changing-the-leader 1
NEW=$GRACE OLD=$DAVE
follow docs/orderers.md#replacing-an-orderer 1
commit alice bob carol dave erin frank grace

stop carol grace
eventually reports erin 'transactions wait'
APIS=${api[alice]},${api[bob]},${api[dave]},${api[erin]},${api[frank]}
observe docs/emergencies.md#lost-quorum 1
observe docs/emergencies.md#lost-quorum 2
follow docs/emergencies.md#lost-quorum 3
observe docs/emergencies.md#lost-quorum 4
commit alice bob dave erin frank

OLD=$(id --file alice-administrator.key)
run docs/rules.md#rotating-keys 1
peer chain propose --set max_block_txs=6000 --key new.key --submit
