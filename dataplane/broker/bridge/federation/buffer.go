package federation

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// This file manages a federation link's buffer at the upstream. A queue's name and arguments cannot be changed, so a change of the site or
// the settings needs a new buffer. The link then retires the earlier queues: it unbinds, empties and deletes them. A site is the cluster's
// name, usually with a tag that distinguishes clusters of the same name. A plain queue is named after the site without that tag.

// BufferPrefix begins the names of the queues that a federation link declares at its upstream. Such a name also contains a site, which
// identifies this cluster (see bridge.Site).
const BufferPrefix = "federation: "

// maxInterimQueues is how many interim queues can stand in for a buffer at once, each with different arguments.
const maxInterimQueues = 4

// buffer is the queue at the upstream in which the messages for a federated exchange wait.
type buffer struct {
	name    string
	control *amqpclient.Channel // the channel on which its bindings are changed
	bound   map[binding]bool
	// interim is set if this queue stands in until the queue with the proper name, which has other arguments, is gone.
	interim bool
	// rival is the version of another link that reads this queue and wants other arguments; "" if there is none.
	rival string
	// earlier names the queues that this one has replaced. They are unbound, and their messages are moved first.
	earlier []string
	// takeoverName is the name for bridge.Connection.EndTakeover if earlier includes claimed queues, and otherwise "".
	takeoverName string
}

// currentSite returns the site that the buffer's name should contain now.
func (l *link) currentSite() (site string) {
	l.View(func(s *state.State) { site = l.site.Follow(s) })
	return site
}

// bufferNames returns the buffer's proper name followed by those of its interim queues. legacy is its name in earlier releases.
func (l *link) bufferNames(site, upstreamVHost string) (names []string, legacy string) {
	name := fmt.Sprintf("%s%s -> %s", BufferPrefix, l.Source(), site)
	legacy = fmt.Sprintf("%s:%s:%s", name, l.VHost, l.Name)
	switch {
	case upstreamVHost != l.VHost:
		name = legacy
	case l.Source() != l.Name:
		name += ":" + l.Name
	}
	names = []string{bridge.ShortenName(name), bridge.ShortenName(name + " (interim)")}
	for i := 2; i <= maxInterimQueues; i++ {
		names = append(names, bridge.ShortenName(fmt.Sprintf("%s (interim %d)", name, i)))
	}
	return names, bridge.ShortenName(legacy)
}

// openBuffer declares and binds a buffer, and only then unbinds its predecessors. Each step can be repeated after a failure.
func (l *link) openBuffer(ctx context.Context, control *amqpclient.Channel) (*buffer, error) {
	before := l.site.Name()
	names, legacy := l.bufferNames(l.currentSite(), l.up.VHost)
	claimed, err := l.claimPlainQueues(ctx, names)
	if err != nil {
		return nil, err
	}
	var b *buffer
	marked := names[0]
	// Declare calls the function again with the plain site if the upstream's permissions refuse the tagged one.
	err = l.site.Declare(l.progress, func(site string) (err error) {
		names, legacy = l.bufferNames(site, l.up.VHost)
		b, err = l.chooseBuffer(ctx, names)
		return err
	})
	if err != nil {
		return nil, err
	}
	b.control = control
	if claimed != nil {
		b.takeoverName = marked
	}
	if err := l.bind(b, l.bindings()); err != nil {
		return nil, err
	}
	l.deleteRabbitMQExchanges(b.name)
	candidates := slices.Concat(claimed, []string{legacy}, names)
	// The cluster may have been renamed since the link began, or have taken the name of one that it replaces.
	for _, site := range slices.Compact(append(l.site.Others(l.Cluster, l.OwnSite), before)) {
		renamed, _ := l.bufferNames(site, l.up.VHost)
		if renamed[0] == names[0] {
			continue
		}
		if q, err := l.up.Inspect(renamed[0]); err != nil || q.Consumers == 0 {
			candidates = append(candidates, renamed...)
		}
	}
	candidates = slices.DeleteFunc(candidates, func(name string) bool { return name == b.name })
	if b.earlier, err = l.up.ExistingQueues(candidates...); err != nil {
		return nil, err
	}
	return b, l.unbind(b.earlier, control)
}

// claimPlainQueues returns the upstream's queues that are named after the cluster without the site's tag, if this link takes them over. own
// holds the names of the link's own queues.
func (l *link) claimPlainQueues(ctx context.Context, own []string) ([]string, error) {
	site, tagged := l.site.Untagged()
	if !tagged {
		return nil, nil
	}
	plain, _ := l.bufferNames(site, l.up.VHost)
	if claimed, err := l.up.ClaimPlainQueue(ctx, plain[0], own...); !claimed {
		return nil, err
	}
	return plain, nil
}

// chooseBuffer declares the first of the names that is free or already has the configured arguments, since a queue's arguments cannot be
// changed.
func (l *link) chooseBuffer(ctx context.Context, names []string) (*buffer, error) {
	for i, name := range names {
		err := l.declareBuffer(name)
		if err == nil {
			return &buffer{name: name, interim: i > 0}, l.refuseStream(name)
		}
		if !isInequivalent(err) {
			return nil, fmt.Errorf("declare queue '%s' at the upstream: %w", name, err)
		}
		if i > 0 {
			continue
		}
		if rival, ok := l.rival(ctx, name); ok {
			l.progress.Warn("link shares a queue that has other settings", fmt.Errorf(
				"upstream '%s' leads to queue '%s', too: give both the same settings, or remove one", rival.Upstream.Name, name))
			return &buffer{name: name, rival: rival.Version}, nil
		}
	}
	last := names[len(names)-1]
	l.progress.Warn("link keeps earlier settings until its messages have arrived",
		fmt.Errorf("queue '%s' and %d others with other settings are still to be emptied", last, maxInterimQueues))
	return &buffer{name: last, interim: true}, nil
}

// declareBuffer declares a queue with the configured arguments. At a Warren, a new classic queue also gets mirrors. The upstream refuses
// that for a queue of another type, and for an existing queue without mirrors, which the link then uses as it is.
func (l *link) declareBuffer(name string) error {
	d := door.QueueDeclare{Name: name, Durable: true, Arguments: l.Upstream.QueueArgs}
	if l.up.MayMirror() && d.Arguments[state.ArgQueueType] != "quorum" {
		mirrored := d
		mirrored.Arguments = maps.Clone(d.Arguments)
		mirrored.Arguments[state.ArgMirrored] = true
		if _, err := l.up.Declare(mirrored); !amqpclient.HasReplyCode(err, door.PreconditionFailed) {
			return err
		}
	}
	_, err := l.up.Declare(d)
	return err
}

// refuseStream fails if the upstream's default queue type has made the buffer a stream. The link would start at the stream's end after each
// reconnection, and skip the messages in between.
func (l *link) refuseStream(name string) error {
	if _, typed := l.Upstream.QueueArgs["x-queue-type"]; typed {
		return nil
	}
	if isStream, err := l.up.IsStream(name); !isStream {
		return err
	}
	cure := "set the upstream's queue-type to classic or quorum"
	if q, err := l.up.Inspect(name); err != nil || q.Messages > 0 || l.up.DeleteQueue(name) != nil {
		cure = "read what you need of it, delete it, and " + cure
	}
	return fmt.Errorf("queue '%s' is a stream by the default of the upstream's virtual host; %s", name, cure)
}

// rival finds another link of the exchange that uses the same upstream queue with other arguments. Each of the two links would otherwise
// unbind the other's queue.
func (l *link) rival(ctx context.Context, queue string) (Link, bool) {
	for _, other := range l.linksOfThisExchange() {
		if other.Upstream.Name == l.Upstream.Name || other.Source() != l.Source() ||
			reflect.DeepEqual(other.Upstream.QueueArgs, l.Upstream.QueueArgs) {
			continue
		}
		if same, _ := l.Dialer.LeadsTo(ctx, other.Upstream.URIs, l.VHost, l.up, queue); same { // a link that cannot connect is no rival
			return other, true
		}
	}
	return Link{}, false
}

// linksOfThisExchange are the links that the exchange has now, on all nodes.
func (l *link) linksOfThisExchange() (all []Link) {
	l.View(func(s *state.State) { all = linksOfExchange(s, l.VHost, l.Name) })
	return all
}

func isInequivalent(err error) bool {
	return amqpclient.HasReplyCode(err, door.PreconditionFailed) && strings.Contains(err.Error(), "inequivalent")
}

// unbind removes the bindings of queues that are to be retired, that is, emptied and deleted.
func (l *link) unbind(queues []string, control *amqpclient.Channel) error {
	for _, name := range queues {
		if err := l.bind(&buffer{name: name, control: control, bound: l.bindings()}, nil); err != nil {
			return err
		}
		l.deleteRabbitMQExchanges(name)
	}
	return nil
}

// deleteRabbitMQExchanges deletes the internal exchanges through which a federation link of RabbitMQ has bound the queue. They would otherwise keep its
// bindings for ever.
func (l *link) deleteRabbitMQExchanges(queue string) {
	for _, suffix := range []string{" A", " B"} {
		inlet := door.ExchangeDelete{Name: queue + suffix}
		// a user who may not delete it has not declared it either
		_ = l.up.Do(func(ch *amqpclient.Channel) error { return ch.ExchangeDelete(inlet) })
	}
}

// retireEarlier retires the queues that the buffer b has replaced. That can last for as long as the local exchange refuses messages, so
// meanwhile b keeps following the local bindings.
func (l *link) retireEarlier(ctx context.Context, b *buffer) error {
	began := time.Now()
	for i, name := range b.earlier {
		waiting := append([]string{b.name}, b.earlier[i+1:]...)
		follow := func(ctx context.Context) error { return l.followBindings(ctx, b, waiting) }
		read := func(ctx context.Context) error { return l.readBeforeExpiry(ctx, b, began) }
		// RunWithWatcher runs two functions concurrently until either returns. So read and follow last for as long as retire does.
		keep := func(ctx context.Context) error { return bridge.RunWithWatcher(ctx, read, follow) }
		if err := bridge.RunWithWatcher(ctx, keep, func(ctx context.Context) error { return l.retire(ctx, name) }); err != nil {
			return err
		}
	}
	if b.takeoverName != "" {
		l.up.EndTakeover(b.takeoverName)
	}
	return nil
}

// readBeforeExpiry starts consuming a buffer at a RabbitMQ once it has waited for half of its expiry, although its messages then overtake
// older ones. Only a consumer keeps RabbitMQ's quorum queues from expiring. It runs until ctx ends.
func (l *link) readBeforeExpiry(ctx context.Context, b *buffer, since time.Time) error {
	var due <-chan time.Time
	if ms, expires := l.Upstream.QueueArgs["x-expires"].(int64); expires && !amqpclient.SupportsResends(l.up.ServerProperties) { // only a Warren takes resends
		due = time.After(time.Duration(min(ms/2, time.Hour.Milliseconds()))*time.Millisecond - time.Since(since))
	}
	select {
	case <-due:
	case <-ctx.Done():
		return nil
	}
	err := l.up.Do(func(in *amqpclient.Channel) error {
		flow := l.flow(in, b.name, l.addressToExchange)
		flow.Sizes = &bridge.SizeEstimator{} // l.sizes is in use by the concurrent run
		flow.OwnQueue = true
		return flow.Run(ctx)
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// retire moves the messages of a queue that is unbound, and deletes it.
func (l *link) retire(ctx context.Context, name string) error {
	return l.up.RetireAfterRecovery(ctx, name, l.progress, l.backlogMover(ctx, name))
}

// backlogMover returns the function that moves the backlog of a queue that is being retired.
func (l *link) backlogMover(ctx context.Context, name string) func(bridge.Backlog) (bool, error) {
	return func(left bridge.Backlog) (more bool, err error) {
		l.progress.Warn("link empties a queue that it has replaced", fmt.Errorf("queue '%s' has %d messages", name, left.Ready))
		flow := l.flow(left.Source, name, l.addressToExchange)
		flow.OnStarted = l.reportConnected
		return true, flow.Drain(ctx, left)
	}
}

// bufferIsOutdated reports whether the link would choose another buffer now: the cluster has another name, or the rival is gone.
func (l *link) bufferIsOutdated(b *buffer) (is bool) {
	l.View(func(s *state.State) { is = l.site.Outdated(s) })
	return is || b.rival != "" && !slices.ContainsFunc(l.linksOfThisExchange(), func(other Link) bool { return other.Version == b.rival })
}
