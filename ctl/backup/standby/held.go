package standby

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/disconnect"
	"warren/metadata/state"
)

// heldAtRisk names the queues of a cut for which checkHeld may refuse. Only the primary knows whether it will.
func heldAtRisk(b *archive.Backup, primary admin.BackupClusterInfo) (notes []string) {
	for _, q := range b.Queues {
		if q.Moves || !slices.ContainsFunc(q.Blocks, func(b archive.Block) bool { return len(b.Redelivered) > 0 }) {
			continue
		}
		if q.TTL != nil {
			notes = append(notes, fmt.Sprintf("%s has a message-ttl; if consumers hold messages beyond it, a switch needs --discard-expired", q.Name))
		}
		if !primary.KeepsSurplus && (q.MaxLength != nil || q.MaxBytes != nil) {
			notes = append(notes, fmt.Sprintf("%s has a length limit; if it has no room for what consumers hold, a switch needs the feature flag %s",
				q.Name, state.FeatureRelease6))
		}
	}
	return notes
}

// checkHeld refuses a planned switch whose seal would cost messages that consumers hold. It returns how many the operator has given up.
func (p *promotion) checkHeld(ctx context.Context) (lost uint64, _ error) {
	plan := disconnect.Plan{Nodes: slices.Collect(maps.Keys(p.primary.Info().Addresses)), Sheltered: p.primary.Info().KeepsSurplus}
	var losses disconnect.Losses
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
	check := func(loss disconnect.Loss, accepted bool, option string) {
		lost += loss.Messages
		switch {
		case loss.Messages == 0:
		case accepted:
			p.warn(loss.String())
		default:
			refused = append(refused, fmt.Sprintf("%s\n%s, or accept the loss with --%s", loss, loss.Remedy, option))
		}
	}
	check(losses.Expiry, p.o.DiscardExpired || p.o.Force, "discard-expired")
	if !p.primary.Info().KeepsSurplus {
		losses.Overflow.Remedy += ", upgrade the primary and enable its feature flag " + state.FeatureRelease6
		check(losses.Overflow, p.o.Force, "force")
	}
	if len(refused) > 0 {
		return 0, refuse("%s", strings.Join(refused, "\n"))
	}
	return lost, nil
}
