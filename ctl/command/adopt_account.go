package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
)

// accountTimeout is how long a command waits for the account of a move while the move keeps failing without progress. In "warren adopt", a
// move takes the messages of a virtual host from one cluster to the other. Its account lists how many messages of each queue were found,
// moved and left behind.
const accountTimeout = 30 * time.Second

var errIncomplete = errors.New("not everything has arrived")

// reportMoveAccount waits until the node has counted every queue after a move, prints the account, and fails if messages are missing.
func reportMoveAccount(ctx context.Context, c *call, node Client, change admin.AdoptionChange) error {
	account, err := awaitAccount(ctx, node, change.VHost)
	if err == nil {
		err = checkNotReversed(ctx, node, change)
	}
	if err != nil {
		return err
	}
	return c.sayAccount(account, change)
}

// recheckMoveAccount checks the account of a virtual host again after other virtual hosts have moved. Their shovels may have published to it since its
// own move, and its own shovels may have been waiting for them.
func recheckMoveAccount(ctx context.Context, node Client, change admin.AdoptionChange) error {
	all, err := admin.ListAdoptions.All(ctx, node, admin.AdoptionQuery{VHost: change.VHost})
	if err != nil || len(all) == 0 { // the virtual host was deleted
		return err
	}
	if movedAgain(all[0], change) {
		return errMovedAgain
	}
	// A repeated request for a move that has ended makes the node that moves the messages retry the queues that it has given up.
	if _, err := admin.MoveAdoption.Ask(ctx, node, change); err != nil {
		return err
	}
	account, err := awaitAccount(ctx, node, change.VHost)
	if err == nil {
		err = checkNotReversed(ctx, node, change)
	}
	return cmp.Or(err, accountError(account, change))
}

var errMovedAgain = errors.New("somebody has moved it again")

// movedAgain reports whether a virtual host is moving again, or has settled in the other cluster than the one that change asked for.
func movedAgain(a info.Adoption, change admin.AdoptionChange) bool {
	return a.Phase != string(parameter.Settled) || (a.Home == info.HomeOld) != change.Back
}

// checkNotReversed fails if the move was reversed while the command waited for its account. The account would then describe the opposite
// direction.
func checkNotReversed(ctx context.Context, node Client, change admin.AdoptionChange) error {
	all, err := admin.ListAdoptions.All(ctx, node, admin.AdoptionQuery{VHost: change.VHost})
	if err == nil && len(all) == 1 && movedAgain(all[0], change) {
		return errorf(exitUnavailable, "vhost '%s': %v; see warren adopt status", change.VHost, errMovedAgain)
	}
	return err
}

// awaitAccount polls the account of a move until it is complete. It gives up if the move reports a problem and moves no message for
// accountTimeout.
func awaitAccount(ctx context.Context, node Client, vhost string) (admin.NodeAdoption, error) {
	var moved uint64
	for healthy := time.Now(); ; {
		account, err := admin.AdoptionAccount.Ask(ctx, node, admin.AdoptionQuery{VHost: vhost})
		switch {
		case err != nil:
			return account, errorf(exitUnavailable, "%v. Run the command again, on any node, to see whether everything has arrived", err)
		case account.Complete:
			return account, nil
		case account.Problem == "" || account.Moved != moved:
			healthy, moved = time.Now(), account.Moved
		case time.Since(healthy) > accountTimeout:
			return account, fmt.Errorf("%w, as far as can be counted: %s", errIncomplete, account.Problem)
		}
		retry.Sleep(ctx, time.Second/10) // if ctx ends, the next request fails
	}
}

// sayAccount prints an account as a table with a row for each queue, and returns errIncomplete if it has faults.
func (c *call) sayAccount(account admin.NodeAdoption, change admin.AdoptionChange) error {
	const row = "  %9v %9v %9v  %s"
	var found, moved, left uint64
	empty := 0
	c.printInfo(row, "found", "moved", "left", "queue")
	for _, q := range account.Queues {
		if q.Found+q.Moved+q.Left == 0 && q.Problem == "" {
			empty++
			continue
		}
		name := fmt.Sprintf("%q", q.Queue)
		switch {
		case q.Stays:
			name += " (queues of its kind do not move)"
		case q.Problem != "" || q.Left > 0:
			name += ": " + q.Problem
		}
		c.printInfo(row, q.Found, q.Moved, q.Left, name)
		found, moved, left = found+q.Found, moved+q.Moved, left+q.Left
	}
	c.printInfo(row, found, moved, left, "in all")
	if empty > 0 {
		c.printInfo("  queues without messages, which are not listed: %d", empty)
	}
	for _, note := range account.Notes {
		c.printInfo("note: %s", note)
	}
	return accountError(account, change)
}

// accountError returns errIncomplete with the first few faults of an account, or nil if it has none.
func accountError(account admin.NodeAdoption, change admin.AdoptionChange) error {
	const mostFaults = 10
	if faults := accountFaults(account, change); len(faults) > 0 {
		return fmt.Errorf("%w:\n  %s", errIncomplete, strings.Join(faults[:min(len(faults), mostFaults)], "\n  "))
	}
	return nil
}

// accountFaults describes the messages that a move has left behind or dropped. The source cluster may be switched off afterwards, so the
// messages of queues that do not move count too, unless the operator has given them up with --accept.
func accountFaults(account admin.NodeAdoption, change admin.AdoptionChange) []string {
	faults := account.Faults
	for _, q := range account.Queues {
		// risk is a comma-separated list of the risks that explain the queue's fault, and open has those that the operator has not
		// accepted.
		risk := account.Risks[q.Queue]
		open := slices.DeleteFunc(strings.Split(risk, ","), func(one string) bool { return slices.Contains(change.Accept, one) })
		if q.Problem == "" && q.Left == 0 || risk != "" && len(open) == 0 {
			continue
		}
		fault := fmt.Sprintf("queue '%s' (%d left): %s", q.Queue, q.Left, q.Problem)
		if risk != "" {
			fault += fmt.Sprintf(" (--accept %s gives them up)", risk)
		}
		faults = append(faults, fault)
	}
	return faults
}
