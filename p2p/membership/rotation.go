package membership

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"grapevine/block"
)

// In a large network a peer replaces one selected neighbour each minute. Neighbours with uncommonly short round trips are
// replaced less often, so that the peer always has some of them. Config.KeepFirst exempts a fraction of the neighbours
// from replacement because they have delivered blocks first, and Config.KeepNear another fraction because of short round
// trips. The other neighbours are replaced at random. So the peer finds better neighbours, and an attacker cannot take all
// places by performing well for a while (Mao, Deb, Bojja Venkatakrishnan, Kannan and Srinivasan, Perigee, PODC 2020).
//
// By default there are no exemptions, since they do not reduce the latency of blocks: 64 random neighbours nearly always
// include a fast one.

// merit is a neighbour's performance.
type merit struct {
	firstDeliveries float64       // decaying counter of blocks that the neighbour has delivered first
	rtt             time.Duration // zero: not known
}

// deliveryDecay is the fraction by which the counter of first deliveries decays at each rotation. So the counter covers
// about a quarter of an hour. The number of blocks in this time suffices to distinguish fast neighbours from lucky ones (a
// guess).
const deliveryDecay = 1.0 / 16

// DeliveredFirst reports that a neighbour was the first to deliver a block.
func (c *Core) DeliveredFirst(k block.PublicKey) {
	if x := c.net.links[k]; x != nil {
		x.firstDeliveries++
	}
}

// SetRoundTrip reports the round-trip time to a neighbour.
func (c *Core) SetRoundTrip(k block.PublicKey, rtt time.Duration) {
	if x := c.net.links[k]; x != nil {
		x.rtt = rtt
	}
}

// rttClass returns the class of the neighbour's round-trip time. The upper bound of each class is twice that of the previous
// class. The last class is for unknown round-trip times.
func (m merit) rttClass() int {
	if m.rtt == 0 {
		return rttClasses - 1
	}
	return min(rttClasses-2, bits.Len64(uint64(m.rtt/time.Millisecond)))
}

const rttClasses = 16 // number of classes; one class contains all round-trip times above 8 s

// indexToReplace returns the index of the selected neighbour to replace, or −1 if all are exempt.
func (sel *selector) indexToReplace(selected []*member) int {
	merits := make([]merit, len(selected))
	for i, m := range selected {
		if x := sel.net.links[m.Owner]; x != nil {
			merits[i] = x.merit
			x.firstDeliveries -= deliveryDecay * x.firstDeliveries
		}
	}
	exempt := make([]bool, len(merits))
	exemptBest(exempt, merits, sel.cfg.KeepFirst, func(m merit) float64 { return m.firstDeliveries })
	exemptBest(exempt, merits, sel.cfg.KeepNear, func(m merit) float64 {
		if m.rtt == 0 {
			return 0
		}
		return 1 / m.rtt.Seconds()
	})
	var byClass [rttClasses][]int // indexes of the neighbours that are not exempt
	largest := 0                  // the class with the most neighbours
	for i, m := range merits {
		if exempt[i] {
			continue
		}
		class := m.rttClass()
		byClass[class] = append(byClass[class], i)
		if len(byClass[class]) > len(byClass[largest]) {
			largest = class
		}
	}
	candidates := slices.Concat(byClass[:]...)
	// In half of the cases, replace a neighbour of the largest class. So neighbours with uncommonly short round trips stay
	// longer. An attacker cannot use this: it can delay replies, but not shorten the path.
	if sel.rng.IntN(2) == 0 {
		candidates = slices.Concat(byClass[largest:]...)
	}
	if len(candidates) == 0 {
		return -1
	}
	return candidates[sel.rng.IntN(len(candidates))]
}

// exemptBest sets exempt for the given fraction of the neighbours with the highest scores. A score of 0 gives no exemption.
func exemptBest(exempt []bool, merits []merit, fraction float64, score func(merit) float64) {
	byScore := make([]int, len(merits))
	for i := range byScore {
		byScore[i] = i
	}
	slices.SortStableFunc(byScore, func(a, b int) int { return cmp.Compare(score(merits[b]), score(merits[a])) })
	for _, i := range byScore[:int(fraction*float64(len(merits)))] {
		exempt[i] = exempt[i] || score(merits[i]) > 0
	}
}
