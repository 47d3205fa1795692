package ordering

import (
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/deadline"
	"grapevine/internal/ordering/cutting"
)

// spacedSchedule holds another schedule back until the network's min_block_interval has passed.
type spacedSchedule struct {
	schedule
	spacing   cutting.Spacing
	heldUntil time.Time // zero: no block is held back
}

func (s *spacedSchedule) follow(now time.Time, state *chain.State) {
	s.spacing.Appended(now, state.Tip, state.Rules().MinBlockInterval)
	s.schedule.follow(now, state)
}

func (s *spacedSchedule) due(now time.Time, cfg CutterConfig, decided *block.Block) (time.Time, bool) {
	until, isHeld := s.spacing.Holds(now, decided != nil)
	s.heldUntil = until
	if isHeld {
		return time.Time{}, false
	}
	return s.schedule.due(now, cfg, decided)
}

func (s *spacedSchedule) deadline() time.Time {
	return deadline.Earliest(s.heldUntil, s.schedule.deadline())
}

func (s *spacedSchedule) pause() {
	s.heldUntil = time.Time{}
	s.schedule.pause()
}
