# The tutorial, in a module outside the checkout, with the program from the page.
GRAPEVINE=$ROOT
unset GRAPEVINE_API

# prints TEXT… succeeds if the output of the last block has each text.
prints() {
	local text
	cat out
	for text; do grep -Eq "$text" out || { echo "the output lacks: $text" && return 1; }; done
}

# go_block N prints the page's Go block with that number.
go_block() {
	awk -v want="$1" '/^```/ { inside = $0 == "```go" && ++seen == want; next } inside' "$ROOT/docs/tutorial.md"
}

run docs/tutorial.md#create-a-module 1
go_block 1 >main.go
go_block 2 >snapshot.go
run docs/tutorial.md#run-it-on-four-peers 1
{
run docs/tutorial.md#run-it-on-four-peers 2
} >out
prints 'block 1, code 0' 'block 2, code 0'
{
run docs/tutorial.md#run-it-on-four-peers 3
} >out
prints 'data +green'
code=0
{
run docs/tutorial.md#run-it-on-four-peers 4
} >out || code=$?
prints 'block 3, code 2.*green'
((code == 5))
code=0
{
run docs/tutorial.md#run-it-on-four-peers 5
} >out 2>&1 || code=$?
prints 'code 1: want "set KEY VALUE"'
((code != 0))
run docs/tutorial.md#rehearse-a-restore 1
{
run docs/tutorial.md#rehearse-a-restore 2
} >out
prints 'state restored' 'data +green' 'data +large' 'application +height 5, hash'
{
run docs/tutorial.md#rehearse-a-restore 3
} >out
prints 'serving at tcp://' '4 stopped'
