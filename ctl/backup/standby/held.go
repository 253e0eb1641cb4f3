package standby

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/disconnect"
	"warren/metadata/state"
)

// checkHeld refuses a planned switch whose seal would cost messages that consumers hold. It returns how many the operator has given up.
func (p *promotion) checkHeld(ctx context.Context) (lost uint64, _ error) {
	plan := disconnect.Plan{Nodes: slices.Collect(maps.Keys(p.primary.Info().Addresses))}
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
