# A Cosmos SDK chain, from an empty directory to two transfers.
unset GRAPEVINE_API
run docs/cosmos-sdk.md#build-the-chain 1
export TMPDIR=$PWD # simd leaves a directory there at each run
run docs/cosmos-sdk.md#make-its-genesis 1
run docs/cosmos-sdk.md#start-four-orderers 1
{
run docs/cosmos-sdk.md#send-tokens 1
run docs/cosmos-sdk.md#send-tokens 2
} >out
cat out
grep -q 'amount: "7"' out
grep -q 'code 0 balance 12' out
grep -qF '[{"denom":"stake","amount":"7"}]' out
