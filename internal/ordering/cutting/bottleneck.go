package cutting

import "time"

// The bottlenecks are what can limit the throughput, by their names in a node's status and metrics.
const (
	NoBottleneck     = "none"
	BlockSizeSetting = "block_size_setting"
	NetworkMaximum   = "network_maximum"
	SlowCommits      = "slow_commits"
	LaggingPeers     = "lagging_peers"
	AtTheLeader      = "leader" // a follower has a backlog, whose cause only the leader knows
	IntakeThrottle   = "intake_throttle"
	PacketLoss       = "packet_loss"
	Processor        = "processor"
	DiskSpace        = "disk_space"
)

// Bottlenecks returns all bottlenecks.
func Bottlenecks() []string {
	return []string{NoBottleneck, BlockSizeSetting, NetworkMaximum, SlowCommits, LaggingPeers, AtTheLeader, IntakeThrottle, PacketLoss, Processor, DiskSpace}
}

// BottleneckLasts is how long a bottleneck is reported after it was last seen. It spans the time between slow blocks.
const BottleneckLasts = 5 * time.Second

// Bounds are the limits on a block.
type Bounds struct {
	Limit   Size // the one that applies
	Largest Size // by the operator's settings, or else the network's
	Network Size
	InTime  int // the bytes that the orderers of BFT commit in time; zero: any
}

// Bottleneck returns which bound has kept a block from taking all pending transactions. It is no bottleneck that blocks
// are still growing.
func (b Bounds) Bottleneck(block, pending Size) string {
	limit, largest, network := b.Limit.Bytes, b.Largest.Bytes, b.Network.Bytes
	isCountFull := block.Txs == b.Limit.Txs
	if isCountFull {
		limit, largest, network = b.Limit.Txs, b.Largest.Txs, b.Network.Txs
	}

	isFull := isCountFull || pending.Bytes > b.Limit.Bytes
	switch {
	case !isFull || pending.Txs <= block.Txs:
		return NoBottleneck
	case limit == network:
		return NetworkMaximum
	case limit == largest:
		return BlockSizeSetting
	case !isCountFull && limit == b.InTime:
		return SlowCommits
	}
	return NoBottleneck
}
