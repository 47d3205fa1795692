# A network without administrators gets one, grows to two orderers with Raft, and switches to BFT.
identities bob
peer init --home alice --fixed-rules
peer start --home alice
join bob
ready alice bob
run docs/rules.md#networks-without-administrators 1
peer chain propose --add-orderer "$BOB" --ordering raft --key alice-administrator.key --submit
commit alice bob
run docs/raft.md#switching-to-bft 1
commit alice bob
