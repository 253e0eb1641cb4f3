package adopt

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
)

// A mover (the node that moves a virtual host's messages) that was declared down may still hold unacknowledged messages of the old cluster.
// No consumer shows that, because the mover cancels its consumer before it ends. The messages are requeued only when its connection closes,
// so the next mover waits for that, to keep their order.

// predecessorGrace is how long after the takeover the previous mover is assumed to be able to use its connection, for example after a pause
// of its process. The old cluster's timeout for a silent connection is counted from then.
const predecessorGrace = 20 * time.Second

var errPredecessor = errors.New("the previous worker fell silent, and the old cluster still has its connection")

// checkPredecessorGone returns errPredecessor while a mover that was declared down may hold messages of the source.
func (j *job) checkPredecessorGone(ctx context.Context, r record, from side) error {
	source, isOld := from.(rabbitSide) // the messages come from the old cluster
	takesMessages := r.Phase == parameter.Copying || r.Phase == parameter.Cutting
	if j.takenOver.IsZero() || !isOld || !takesMessages {
		return nil
	}
	lost := bridge.LostConnection{At: j.takenOver, Grace: predecessorGrace}
	addresses := filterMap(source.record.URIs, func(text string) (parameter.URI, bool) { // the previous mover may have used any address
		u, err := parameter.ParseURI(text)
		return u, err == nil
	})
	// ClosedBy is the time by which the old cluster has surely requeued the messages of a silent connection. Only before then is the old
	// cluster asked.
	if time.Now().Before(lost.ClosedBy(addresses...)) {
		if connected, err := source.hasMover(ctx); err != nil {
			return err
		} else if connected {
			return errPredecessor
		}
	}
	j.takenOver = time.Time{} // the predecessor is gone, so later calls need not check
	return nil
}

// hasMover reports whether the old cluster has a connection that may belong to a mover on a node that is down. Without statistics, such a
// connection can be recognised only by its user.
func (o rabbitSide) hasMover(ctx context.Context) (bool, error) {
	all, err := o.clients(ctx)
	user, _ := o.firstURI().Credentials()
	own := o.outgoing(ctx) // the connections of Warren's nodes that answer, by local address
	return slices.ContainsFunc(all, func(c client) bool {
		if address, _, _ := strings.Cut(c.Name, " -> "); own[address] != "" {
			return false
		}
		unnamedOfSameUser := len(c.Properties) == 0 && c.via == "" && c.User == user
		return textOf(c.Properties, "connection_name") == moverName || unnamedOfSameUser
	}), err
}
