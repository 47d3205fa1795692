// Package experiments has two simulations that compare variants of a protocol. The commands lab
// reconcile and lab forward run them. Both advance in whole rounds, without a simulated network.
//
// This package is for people who test networks or study gossip protocols.
//
// # Reconciliation when messages are too small
//
// The experiment is from "Efficient Reconciliation and Flow Control for Anti-Entropy Protocols"
// (van Renesse, Dumitriu, Gough, Thomas; LADIS 2008). Each member owns a map from keys to values.
// Only the owner changes the map, and each value has a version. All members keep copies of all maps.
// Once a second each member selects a random partner, and the two send each other missing updates.
// For 50 s all members write at twice the normal rate. Then a message often has no room for all
// missing updates. The order of the updates determines how stale the copies become, and flow control
// determines how soon the staleness is normal again:
//
//	updates sent first                                flow control  longest staleness  normal again after
//	the oldest                                        no, yes       55 s, 25 s         56 s, 30 s
//	the newest                                        no, yes       95 s, 40 s         48 s, 15 s
//	one of each owner in turn                         no, yes       70 s, 51 s         53 s, 33 s
//	all of the owner with the most missing updates    no, yes       46 s, 18 s         43 s, 15 s
//
// The peers' membership view uses the last order (p2p/membership). There an owner's state is a single
// signed record, so there are no keys to choose from.
//
//   - Precise reconciliation compares the versions of all mappings, and can send the updates in any
//     order. The order by age requires synchronised clocks.
//   - Scuttlebutt reconciliation (§3.2) compares only one number for each owner: the highest known
//     version. An owner's updates are therefore sent in the order of their versions, without a gap: a
//     member that knows version v of an owner has all of the owner's current values up to version v.
//   - Flow control limits the rate at which each member writes. A message without room for all missing
//     updates lowers its sender's limit by a factor; any other message raises the limit by a constant.
//     When two members meet, they share their unused limits, and the sum of their limits stays the
//     same.
//
// The paper leaves some details open, which are chosen here. A value that flow control refuses is not
// written later. A member's limit never rises far above its demand, which is the number of values
// that it would write in an interval without flow control. The constants of flow control are guesses.
//
// # Forwarding without repair
//
// How many peers does a pushed message reach if no pull repairs the losses? In a network of 1,000
// peers, each with at least 64 neighbours, each peer forwards a message once, to some neighbours:
//
//	each peer forwards to                         peers reached  messages that reached all  copies per peer
//	each neighbour with a probability, on average
//	  0.9 neighbours                              0.9 %          0 %                        0.01
//	  1.5 neighbours                              32 %           0 %                        0.5
//	  3 neighbours                                85 %           0 %                        2.6
//	  8 neighbours                                100 %          73 %                       8.0
//	3 neighbours, as Fabric's push                94 %           0 %                        2.8
//	14 neighbours, then 2 fewer each hop          100 %          66 %                       8.0
//
// The number of reached peers has a threshold (Haas, Halpern and Li, Gossip-based ad hoc routing,
// INFOCOM 2002). With fewer than one neighbour on average, a message dies out. With n > 1 neighbours it
// reaches a share r of the peers with r = 1 − e^−nr, as in a random graph. About ln N neighbours are
// necessary to reach all N peers. A fan-out that decreases with each hop saves duplicates at the end,
// but more messages miss some peers. So the peers' push announces a block to ⌈ln N⌉ + 7 neighbours, and
// a pull repairs the losses.
package experiments
