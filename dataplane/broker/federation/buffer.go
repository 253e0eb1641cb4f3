package federation

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/metadata/state"
)

// BufferPrefix begins the names of what a link declares at its upstream.
const BufferPrefix = "federation: "

// buffer is the queue at the upstream in which the messages for a federated exchange wait.
type buffer struct {
	name    string
	control *amqp.OutboundChannel // for its bindings
	bound   map[binding]bool
}

// presentSite stands for this cluster in the name that the buffer should have now.
func (l *link) presentSite() (site string) {
	l.View(func(s *state.State) { site = l.site.Follow(s) })
	return site
}

// bufferNames are the buffer's name, and those that it may have had: while it was replaced, and in earlier releases.
func (l *link) bufferNames(site, upstreamVHost string) (name, interim, legacy string) {
	name = fmt.Sprintf("%s%s -> %s", BufferPrefix, l.Source(), site)
	legacy = fmt.Sprintf("%s:%s:%s", name, l.VHost, l.Name)
	switch {
	case !l.RabbitNames || upstreamVHost != l.VHost:
		name = legacy
	case l.Source() != l.Name:
		name += ":" + l.Name
	}
	return bridge.FitName(name), bridge.FitName(name + " (interim)"), bridge.FitName(legacy)
}

// openBuffer declares and binds the buffer, and takes the messages of its predecessors. A queue's arguments cannot be changed, so one with
// other arguments is emptied and deleted while an interim queue stands in. Each step can be repeated after a failure.
func (l *link) openBuffer(ctx context.Context, control *amqp.OutboundChannel) (*buffer, error) {
	before := l.site.Name()
	name, interim, legacy := l.bufferNames(l.presentSite(), l.up.VHost)
	b, err := l.declareBuffer(name, control)
	if inequivalent(err) {
		if _, err = l.declareBuffer(interim, control); inequivalent(err) { // it is bound since an earlier attempt
			err = nil
		}
		if err == nil {
			err = l.retire(ctx, name, control)
		}
		if err == nil {
			b, err = l.declareBuffer(name, control)
		}
	}
	if err != nil {
		return nil, err
	}
	l.dropInlets(name)
	predecessors := []string{legacy, interim}
	// The cluster may have been renamed since the link began, or have taken the name of one that it replaces.
	for _, site := range slices.Compact([]string{l.Cluster, before}) {
		renamed, _, _ := l.bufferNames(site, l.up.VHost)
		if renamed == name {
			continue
		}
		if q, err := l.up.Inspect(renamed); err == nil && q.Consumers == 0 {
			predecessors = append(predecessors, renamed)
		}
	}
	for _, earlier := range predecessors {
		if earlier != name && err == nil {
			err = l.retire(ctx, earlier, control)
		}
	}
	return b, err
}

func inequivalent(err error) bool {
	return amqp.Refused(err, amqp.PreconditionFailed) && strings.Contains(err.Error(), "inequivalent")
}

func (l *link) declareBuffer(name string, control *amqp.OutboundChannel) (*buffer, error) {
	if _, err := l.up.Declare(amqp.QueueDeclare{Name: name, Durable: true, Arguments: l.Upstream.QueueArgs}); err != nil {
		return nil, fmt.Errorf("declare queue '%s' at the upstream: %w", name, err)
	}
	b := &buffer{name: name, control: control}
	return b, l.bind(b, l.bindings())
}

// dropInlets deletes the exchanges through which a link of RabbitMQ has bound the queue. They would keep its bindings for ever.
func (l *link) dropInlets(queue string) {
	for _, suffix := range []string{" A", " B"} {
		inlet := amqp.ExchangeDelete{Name: queue + suffix}
		_ = l.up.Do(func(ch *amqp.OutboundChannel) error { return ch.ExchangeDelete(inlet) }) // whoever may not has declared none
	}
}

// retire moves the messages of a queue whose successor is bound, and deletes it. What arrives in it later arrives in the successor, too.
func (l *link) retire(ctx context.Context, name string, control *amqp.OutboundChannel) error {
	if _, err := l.up.Inspect(name); amqp.Refused(err, amqp.NotFound) || amqp.Refused(err, amqp.AccessRefused) {
		return nil
	}
	if err := l.bind(&buffer{name: name, control: control, bound: l.bindings()}, nil); err != nil {
		return err
	}
	l.dropInlets(name)
	return l.up.Retire(name, func(in *amqp.OutboundChannel, ready int64) (more bool, err error) {
		l.progress.Warn("link empties a queue that it has replaced", fmt.Errorf("queue '%s' has %d messages", name, ready))
		flow := l.flow(in, name, l.forward)
		flow.Count, flow.Idle = ready, time.Second
		return true, flow.Run(ctx)
	})
}

// clean deletes the buffer unless a link on any node still needs it. Otherwise it would take a copy of every message for ever.
func (l *link) clean(ctx context.Context) error {
	var heirs []Link
	l.View(func(s *state.State) { heirs = linksOfExchange(s, l.VHost, l.Name) })
	heirs = slices.DeleteFunc(heirs, func(h Link) bool {
		setAnew := l.Record.Site != "" && cmp.Or(h.Record.Site, l.Cluster) != l.Record.Site
		return h.Source() != l.Source() || setAnew
	})
	if slices.ContainsFunc(heirs, func(h Link) bool { return reflect.DeepEqual(h.Upstream.URIs, l.Upstream.URIs) }) {
		return nil
	}
	up, err := l.Dialer.DialAny(ctx, l.Upstream.URIs, 0, l.VHost, l.name())
	if amqp.Refused(err, amqp.NotAllowed) {
		return nil // the virtual host is gone
	}
	if err != nil {
		return err
	}
	defer up.Close()
	for _, h := range heirs {
		if same, err := l.Dialer.LeadsTo(ctx, h.Upstream.URIs, l.VHost, up); same || err != nil {
			return err
		}
	}
	name, interim, legacy := l.bufferNames(l.site.Name(), up.VHost)
	for _, queue := range []string{name, interim, legacy} {
		if err := up.DeleteQueue(queue); err != nil && !amqp.Refused(err, amqp.AccessRefused) { // then it was never declared
			return err
		}
	}
	return nil
}

// renamed reports whether presentSite would be another one.
func (l *link) renamed() (is bool) {
	l.View(func(s *state.State) { is = l.site.Outdated(s) })
	return is
}
