package node

import "grapevine/dissemination"

// Gossip returns the settings of push and pull that are in force.
func (n *Node) Gossip() dissemination.Gossip { return n.driver.Gossip() }

// SetGossip replaces the settings of push and pull while the node is running. It returns an error, and changes nothing,
// if a setting is invalid.
func (n *Node) SetGossip(g dissemination.Gossip) error { return n.driver.SetGossip(g) }
