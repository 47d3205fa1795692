package dissemination

import (
	"context"

	"grapevine/p2p/wire"
)

// withDeprecated applies the deprecated fields whose successors are not set.
func (c Config) withDeprecated() Config {
	if halted := c.Halted; halted != nil && c.OnHalted == nil {
		c.OnHalted = func(reason error) {
			if reason != nil {
				halted(reason)
			}
		}
	}
	if c.OnOrdering == nil {
		c.OnOrdering = c.Hear
	}
	return c
}

// AwaitAdmission waits until transactions of the given size may enter the network, or returns ErrBusy. The caller then adds them to the pool.
// It reserves nothing for them meanwhile.
//
// Deprecated: use Intake.Submit.
func (d *Driver) AwaitAdmission(ctx context.Context, bytes int) error {
	err := d.admission.await(ctx, bytes)
	if err == nil {
		d.admission.release(bytes)
	}
	return err
}

// AwaitTurn is the former name of AwaitAdmission.
//
// Deprecated: use Intake.Submit.
func (d *Driver) AwaitTurn(ctx context.Context, bytes int) error { return d.AwaitAdmission(ctx, bytes) }

// Signed is the former name of HighestSigned.
//
// Deprecated: use HighestSigned.
func (d *Driver) Signed() uint64 { return d.HighestSigned() }

// TellOrderer is the former name of SendOrdering.
//
// Deprecated: use SendOrdering.
func (d *Driver) TellOrderer(to wire.PeerID, msg []byte) bool { return d.SendOrdering(to, msg) }

// Unkept is the former name of EvidenceErr.
//
// Deprecated: use EvidenceErr.
func (d *Driver) Unkept() error { return d.EvidenceErr() }
