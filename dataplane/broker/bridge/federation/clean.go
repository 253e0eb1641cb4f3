package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// cleaner cleans up after the federation link of an exchange has ended. It empties or deletes the link's buffer, which is its queue at the
// upstream.
type cleaner struct {
	link
	// unrelatedURIs remembers addresses that were found not to lead to the buffer. The check cannot be repeated: once a link runs there, a
	// cluster of the same name looks like this one.
	unrelatedURIs [][]parameter.URI
}

// bufferNeeds describes, from the current metadata, whether an ended link's buffer and messages are still needed.
type bufferNeeds struct {
	// successorURIs are the addresses of the current links that would use the same buffer if they led to the same upstream broker.
	successorURIs [][]parameter.URI
	// wanted is set if the buffer's messages must still be moved; see Link.KeepsBacklog.
	wanted bool
	// displaced is set if the link has ended only because another policy has displaced its own, so that its addresses are still current.
	displaced bool
	// hasLinkAtOtherSite is set if the exchange has a link from the same source under another site (see bridge.Site), which does not use this link's
	// queue.
	hasLinkAtOtherSite bool
}

// bufferNeeds reads from the current metadata whether the ended link's buffer is still needed.
func (l *cleaner) bufferNeeds() (o bufferNeeds) {
	l.View(func(s *state.State) {
		o.wanted = l.KeepsBacklog(s)
		o.displaced = slices.ContainsFunc(displacedLinks(s, l.VHost, l.Name), func(other Link) bool {
			return other.Upstream.Name == l.Upstream.Name && reflect.DeepEqual(other.Upstream.URIs, l.Upstream.URIs)
		})
		for _, h := range linksOfExchange(s, l.VHost, l.Name) {
			switch {
			case h.Source() != l.Source():
			case cmp.Or(h.Record.Site, l.Cluster) != cmp.Or(l.Record.Site, l.Cluster):
				o.hasLinkAtOtherSite = true
			default:
				o.successorURIs = append(o.successorURIs, h.Upstream.URIs)
			}
		}
	})
	return o
}

func includes(all [][]parameter.URI, one []parameter.URI) bool {
	return slices.ContainsFunc(all, func(other []parameter.URI) bool { return reflect.DeepEqual(other, one) })
}

// clean deletes the buffer unless a link on any node still needs it. An abandoned buffer would receive a copy of every message for ever. If
// the buffer's messages are still wanted, clean unbinds the buffer and first moves them to the local exchange, reporting to emptying. If
// emptying is nil, it returns bridge.ErrEmptying instead of moving them.
//
// The runner gives up an upstream that fails for hours, since an edit may have replaced it for that reason. The upstream of a displaced link
// is still the right one, so clean reports its failures as bridge.ErrNotEmpty, which the runner retries without end.
func (l *cleaner) clean(ctx context.Context, emptying *bridge.Progress) error {
	now := l.bufferNeeds()
	err := l.removeBuffer(ctx, now, emptying)
	isRetried := errors.Is(err, bridge.ErrEmptying) || errors.Is(err, bridge.ErrNotEmpty)
	if err != nil && now.displaced && !isRetried {
		return fmt.Errorf("%w: %w", bridge.ErrNotEmpty, err)
	}
	return err
}

// removeBuffer makes one attempt of clean.
func (l *cleaner) removeBuffer(ctx context.Context, now bufferNeeds, emptying *bridge.Progress) (err error) {
	if includes(now.successorURIs, l.Upstream.URIs) {
		return nil
	}
	l.up, err = l.Dialer.DialAny(ctx, l.Upstream.URIs, 0, l.VHost, l.name())
	if amqpclient.HasReplyCode(err, door.NotAllowed) {
		return nil // the virtual host is gone
	}
	if err != nil {
		return err
	}
	defer l.up.Close()
	// The guard makes removals fail once the definitions have changed, because a new link may then use the buffer again.
	edited := func() bool { return !reflect.DeepEqual(l.bufferNeeds(), now) }
	l.Dialer.Guard(ctx, l.up, edited)
	// The buffer may consist of several queues: one with its name in earlier releases (legacy), the proper one, and interim ones.
	names, legacy := l.bufferNames(l.site.Name(), l.up.VHost)
	queues, err := l.up.ExistingQueues(append([]string{legacy}, names...)...)
	if err != nil || len(queues) == 0 {
		return err
	}
	if used, err := l.usedBySuccessor(ctx, now.successorURIs, queues[len(queues)-1]); used || err != nil {
		return err
	}
	if now.hasLinkAtOtherSite {
		if err := l.up.AwaitUnused(ctx, queues[0]); err != nil { // unbinding it would cost a cluster of the same name its messages
			return err
		}
	}
	if !now.wanted {
		return l.delete(ctx, queues)
	}
	if err := l.up.MayRemove(); err != nil {
		return err
	}
	err = l.up.Do(func(ch *amqpclient.Channel) error { return l.unbind(queues, ch) })
	if err != nil && !amqpclient.IsNotFound(err) { // the exchange may be gone
		return err
	}
	l.progress = emptying
	if emptying == nil {
		return fmt.Errorf("queue '%s' at %s: %w", queues[0], l.up.URI.Redacted(), bridge.ErrEmptying)
	}
	return bridge.EmptyUntil(ctx, edited, func(ctx context.Context) error { return l.empty(ctx, queues) })
}

// usedBySuccessor reports whether the addresses of one of the succeeding links lead to this queue.
func (l *cleaner) usedBySuccessor(ctx context.Context, successorURIs [][]parameter.URI, queue string) (bool, error) {
	for _, uris := range successorURIs {
		if includes(l.unrelatedURIs, uris) {
			continue
		}
		if same, err := l.Dialer.LeadsTo(ctx, uris, l.VHost, l.up, queue); same || err != nil {
			return same, err
		}
		l.unrelatedURIs = append(l.unrelatedURIs, uris)
	}
	return false, nil
}

// delete deletes the queues with their messages. It fails while somebody else consumes from one.
func (l *cleaner) delete(ctx context.Context, queues []string) error {
	for _, name := range queues {
		// a queue that the user may not access was never declared
		if err := l.up.DeleteUnshared(ctx, name); err != nil && !amqpclient.HasReplyCode(err, door.AccessRefused) {
			return err
		}
	}
	return nil
}

// empty publishes the queues' messages to the local exchange, and deletes the queues. While it empties one queue, it keeps renewing the
// later ones, so that they do not expire.
func (l *cleaner) empty(ctx context.Context, queues []string) (err error) {
	l.sizes = &bridge.SizeEstimator{}
	if l.here, err = l.Dialer.Dial(ctx, parameter.URI{IsLocal: true}, l.VHost, l.name()); err != nil { // a connection to this node
		return err
	}
	defer l.here.Close()
	for i, name := range queues {
		keep := func(ctx context.Context) error {
			l.rebinder().KeepRenewing(ctx, queues[i+1:])
			return nil
		}
		retire := func(ctx context.Context) error { return l.up.Retire(name, l.backlogMover(ctx, name)) }
		if err := bridge.RunWithWatcher(ctx, keep, retire); err != nil {
			return err
		}
	}
	return nil
}
