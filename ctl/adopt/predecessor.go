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

// A mover that was declared down may hold messages of the old cluster without having a consumer there: it cancels that
// before it ends. They come back only with the end of its connection, and later messages must not be moved before them.

// lastWork is how long after the takeover such a mover may go on, or wake up, before its silence begins to count.
const lastWork = 20 * time.Second

var errPredecessor = errors.New("the previous worker fell silent, and the old cluster still has its connection")

// predecessorGone refuses while a mover that was declared down may hold messages of the source.
func (j *job) predecessorGone(ctx context.Context, r record, from side) error {
	source, isOld := from.(old)
	takesMessages := r.Phase == parameter.Copying || r.Phase == parameter.Cutting
	if j.takenOver.IsZero() || !isOld || !takesMessages {
		return nil
	}
	lost := bridge.LostConnection{At: j.takenOver, Grace: lastWork}
	addresses := pick(source.record.URIs, func(text string) (parameter.URI, bool) { // it may have used any of them
		u, err := parameter.ParseURI(text)
		return u, err == nil
	})
	if time.Now().Before(lost.ClosedBy(addresses...)) {
		if connected, err := source.hasMover(ctx); err != nil {
			return err
		} else if connected {
			return errPredecessor
		}
	}
	j.takenOver = time.Time{}
	return nil
}

// hasMover reports whether the old cluster has a connection that may be of a mover on a node that is down. Without
// statistics only its user tells.
func (o old) hasMover(ctx context.Context) (bool, error) {
	all, err := o.clients(ctx)
	user, _ := o.firstURI().Credentials()
	own := o.outgoing(ctx)
	return slices.ContainsFunc(all, func(c client) bool {
		if address, _, _ := strings.Cut(c.Name, " -> "); own[address] != "" {
			return false
		}
		unnamedOfSameUser := len(c.Properties) == 0 && c.via == "" && c.User == user
		return textOf(c.Properties, "connection_name") == moverName || unnamedOfSameUser
	}), err
}
