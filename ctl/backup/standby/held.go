package standby

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/monitor/consumerloss"
)

// unackedExpiryNotes returns a note for each queue in a cut whose unacknowledged messages could expire in a planned switch, which closes their
// consumers. pause is how long the switch would take. Whether checkUnacked will refuse the switch can be decided only by asking the primary.
func unackedExpiryNotes(b *archive.Backup, pause time.Duration) (notes []string) {
	for _, q := range b.Queues {
		// Skip a queue that dead-letters expired messages (Moves), and one without delivered messages.
		if q.Moves || !slices.ContainsFunc(q.Blocks, func(b archive.Block) bool { return len(b.Redelivered) > 0 }) {
			continue
		}
		if q.TTL != nil && *q.TTL <= pause.Milliseconds() {
			notes = append(notes, fmt.Sprintf("%s has a message-ttl within the pause; if its consumers have messages, a switch needs --discard-expired", q.Name))
		} else if q.TTL != nil {
			notes = append(notes, fmt.Sprintf("%s has a message-ttl; if consumers hold messages beyond it, a switch needs --discard-expired", q.Name))
		}
	}
	return notes
}

// checkUnacked refuses a planned switch if closing the consumers would cost messages that they hold, unless the options accept
// that loss. It returns how many of the cut's messages are then given up.
func (p *promotion) checkUnacked(ctx context.Context, cut *Cut) (lost uint64, _ error) {
	// The plan closes the consumers of all nodes for the estimated duration of the switch. WillBeSealed says that the cluster will be sealed,
	// so that durable queues accept dead letters beyond their length limits.
	plan := consumerloss.Plan{Nodes: slices.Collect(maps.Keys(p.primary.Info().Addresses)), WillBeSealed: true, Pause: cut.Duration()}
	var losses consumerloss.Losses
	err := p.primary.Ask(ctx, func(ctx context.Context, n admin.Node) (err error) {
		losses, err = plan.Losses(ctx, n)
		return err
	})
	if err != nil && ctx.Err() == nil && (p.o.Force || p.o.Partial) {
		p.warn("the primary does not say what all its consumers hold: " + admin.TextOf(err))
	} else if err != nil {
		return 0, fmt.Errorf("find out what the primary's consumers hold: %w", err)
	}
	var refused []string
	check := func(loss consumerloss.Loss, accepted bool, option string) {
		switch {
		case loss.Messages == 0:
		case accepted:
			p.warn(loss.String())
		default:
			refused = append(refused, fmt.Sprintf("%s\n%s, or accept the loss with --%s", loss, loss.Remedy, option))
		}
	}
	// Expiry counts the messages that consumers hold beyond their time to live, and Pause those whose time to live is within the pause.
	check(losses.Expiry, p.o.DiscardExpired || p.o.Force, "discard-expired")
	check(losses.Pause, p.o.DiscardExpired || p.o.Force, "discard-expired")
	// These messages are in transient auto-delete queues, in exclusive queues, or expire into queues that are not durable (Stranded).
	for _, loss := range []consumerloss.Loss{losses.Transient, losses.Exclusive, losses.Stranded} {
		check(loss, p.o.DiscardTransient || p.o.Force, "discard-transient")
	}
	lost = losses.Expiry.Messages + losses.Pause.Messages
	if len(refused) > 0 {
		return 0, refuse("%s", strings.Join(refused, "\n"))
	}
	return lost, nil
}
