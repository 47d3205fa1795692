# A peer gets tags.
peer init --home alice
peer start --home alice --alone
ready alice
follow docs/tags.md#tags 1
[[ $(peer members --tag zone=eu-1) == *"$(id --home alice | tail -c 9)"* ]]
