package command

import (
	"context"
	"fmt"
	"strings"

	"warren/ctl/disconnect"
)

// checkConsumers refuses to disconnect consumers if that costs messages.
func (r retirement) checkConsumers(ctx context.Context) error {
	losses, err := disconnect.Plan{Nodes: r.leaving}.Losses(ctx, r.staying)
	if err != nil {
		return err
	}
	return acceptLosses(r.env, "retire "+strings.Join(r.leaving, " and "), losses, func(option string) bool { return r.set[option] })
}

// acceptLosses warns of the losses that the given options allow, and refuses all others at once.
func acceptLosses(env Env, action string, losses disconnect.Losses, given func(option string) bool) error {
	var refused []string
	check := func(loss disconnect.Loss, option string) {
		switch {
		case loss.Messages == 0:
		case given(option) || given("force"):
			print(env.Stderr, fmt.Sprintf("Warning: %s\n", loss))
		default:
			refused = append(refused, fmt.Sprintf("cannot %s: %s. %s, or accept the loss with --%s", action, loss, loss.Remedy, option))
		}
	}
	check(losses.Deletion, "force")
	check(losses.Transient, "discard-transient")
	check(losses.Exclusive, "discard-transient")
	check(losses.Restart, "discard-transient")
	check(losses.LastAttempt, "force")
	check(losses.Overflow, "allow-overflow")
	check(losses.Expiry, "discard-expired")
	if len(refused) == 0 {
		return nil
	}
	return errorf(exitUnavailable, "%s", strings.Join(refused, "\n"))
}

const (
	allowOverflowHelp  = "accept that full queues drop their oldest messages for those that consumers give back"
	discardExpiredHelp = "accept the loss of messages that consumers hold beyond their time to live"
)
