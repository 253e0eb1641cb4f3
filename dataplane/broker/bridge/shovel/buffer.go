package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file runs a shovel whose source is an exchange. The shovel binds a queue, its buffer, to the exchange, and moves the messages from
// there. When the site in the buffer's name changes, the shovel binds a new buffer, and retires (empties and deletes) the earlier ones.
// s.from is the connection to the source, and its URI is IsLocal if the source is in this cluster. s.count tracks how many messages are left
// for a shovel that ends after a number of them.

// BufferPrefix begins the name of a buffer: the queue that a shovel binds to its source exchange, and in which the messages wait to be
// moved. The name also contains a site, which identifies the shovel's cluster (see bridge.Site).
const BufferPrefix = "shovel: "

const (
	// localSite stands for the cluster in the name of a buffer that is in the shovel's own cluster.
	localSite = "(local)"
	// earlierExpiry is the x-expires of the buffers that releases before 0.8 have declared.
	earlierExpiry = 7 * 24 * time.Hour
	// siteEvery is how often a shovel checks whether its site has changed, so that it needs a new buffer.
	siteEvery = time.Second
)

// buffer is the queue that is bound to the source exchange.
type buffer struct {
	name      string
	exclusive bool
	// earlier names the buffers that this one has replaced. They are unbound, and their messages are moved first.
	earlier []string
	// claimed is the earlier buffer that is named after the cluster without a tag, or ""; see bridge.Connection.ClaimPlainQueue.
	claimed string
}

func (s *shovel) bufferName(site string) string {
	return bridge.ShortenName(fmt.Sprintf("%s%s -> %s:%s", BufferPrefix, s.key.Name, site, s.key.VHost))
}

func bindingOf(source parameter.End, queue string) door.Binding {
	b := door.Binding{Source: *source.Exchange, Destination: queue}
	if source.Key != nil {
		b.RoutingKey = *source.Key
	}
	return b
}

// currentSite returns the site that the buffer's name should contain now.
func (s *shovel) currentSite() (site string) {
	s.View(func(st *state.State) { site = s.site.Follow(st) })
	return site
}

// followExchange moves the messages that are published to the source exchange.
func (s *shovel) followExchange(ctx context.Context) error {
	chosen := s.currentSite()
	b, err := s.bindBuffer(ctx, buffer{})
	if err == nil && !b.exclusive {
		err = s.unbindFormer(ctx, b.name)
	}
	if err != nil {
		return s.wrapSourceError(err)
	}
	ctx, stop := context.WithCancelCause(ctx)
	background := &retirements{fail: stop}
	err = s.followBuffers(ctx, b, &chosen, background)
	if errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	stop(nil)
	background.running.Wait()
	return err
}

// followBuffers moves the messages of a buffer's predecessors, of the buffer itself, and of its successors. chosen is the site for which a
// buffer was last bound.
func (s *shovel) followBuffers(ctx context.Context, b buffer, chosen *string, background *retirements) error {
	for {
		if err := s.retireEarlier(ctx, b, background); err != nil || s.count.reached() {
			return err
		}
		next, err := s.moveBuffer(ctx, b, chosen)
		if err != nil {
			return err
		}
		if next == nil || s.count.reached() {
			return s.awaitMissingMessages(ctx, b.name)
		}
		b = *next
	}
}

// moveBuffer moves the messages of a buffer until the shovel ends, or until a change of the site makes a new buffer necessary, which it
// returns.
func (s *shovel) moveBuffer(ctx context.Context, b buffer, chosen *string) (next *buffer, err error) {
	if err := s.noteAwaitedCopies(b.name); err != nil {
		return nil, s.wrapSourceError(err)
	}
	q, err := s.from.Inspect(b.name)
	if err != nil {
		return nil, s.wrapSourceError(err)
	}
	s.count.setFromLength(q)
	run, stop := context.WithCancel(ctx)
	defer stop()
	replaced, watched := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		if next, err = s.awaitSuccessor(run, b, chosen); err != nil {
			stop()
		} else if next != nil {
			close(replaced)
		}
		watched <- s.wrapSourceError(err)
	}()
	err = s.from.Do(func(in *amqpclient.Channel) error {
		flow := s.flow(run, in, b.name)
		flow.Pause, flow.OwnQueue = replaced, true
		return flow.Run(run)
	})
	stop()
	err = cmp.Or(<-watched, err)
	return next, err
}

// awaitSuccessor binds a new buffer as soon as the site changes, even while the destination is blocking messages. Until then it keeps the
// present buffer bound.
func (s *shovel) awaitSuccessor(ctx context.Context, b buffer, chosen *string) (*buffer, error) {
	again := s.rebinder()
	defer again.Close()
	for {
		if !retry.Sleep(ctx, siteEvery) {
			return nil, nil
		}
		if now := s.currentSite(); now != *chosen {
			*chosen = now
			if next, err := s.bindBuffer(ctx, b); err != nil || next.name != b.name {
				return &next, err
			}
		}
		s.keepBound(ctx, b, again)
	}
}

func (s *shovel) rebinder() *bridge.Rebinder {
	return &bridge.Rebinder{Source: s.from, Progress: s.progress, Dial: func(ctx context.Context) (*bridge.Connection, error) {
		return s.dial(ctx, []parameter.URI{s.from.URI})
	}}
}

// keepBound repeats the buffer's binding if it may be missing. At another broker it also checks whether somebody else consumes from the
// buffer. A local URI means a source in this cluster.
func (s *shovel) keepBound(ctx context.Context, b buffer, again *bridge.Rebinder) {
	if want := bindingOf(s.Source, b.name); s.bindingMayBeMissing(want, again) {
		again.Rebind(ctx, func(ch *amqpclient.Channel) error { return ch.QueueBind(want, false) })
		if !s.from.URI.IsLocal && s.Type == Dynamic && !b.exclusive {
			again.CheckExtraConsumers(ctx, b.name, 1) // one consumer is the shovel's own
		}
	} else if s.from.URI.IsLocal {
		again.MarkBound() // clears the report of a missing binding
	}
}

// bindingMayBeMissing reports whether the binding should be repeated. In this cluster it looks the binding up. Another broker cannot be asked, so there
// the binding is repeated periodically.
func (s *shovel) bindingMayBeMissing(want door.Binding, again *bridge.Rebinder) (lacks bool) {
	if !s.from.URI.IsLocal {
		return again.Due(1) // the shovel has one binding
	}
	s.View(func(st *state.State) {
		lacks = !slices.ContainsFunc(st.BindingsTo(s.from.VHost, state.KindQueue, want.Destination), func(b *state.Binding) bool {
			return b.Source == want.Source && b.RoutingKey == want.RoutingKey
		})
	})
	return lacks
}

// bindBuffer declares the best buffer that the shovel is allowed, binds it to the source exchange, and unbinds the earlier buffers. present
// is the buffer in use, if there is one.
func (s *shovel) bindBuffer(ctx context.Context, present buffer) (b buffer, err error) {
	claimed, err := s.claimPlainQueue(ctx)
	if err != nil {
		return b, err
	}
	if b, err = s.declareBuffer(present); err != nil {
		return b, err
	}
	if !b.exclusive {
		b.earlier = s.predecessors(b.name)
	}
	if !b.exclusive && claimed != "" && claimed != b.name {
		b.claimed, b.earlier = claimed, append([]string{claimed}, b.earlier...)
	}
	if present.name != "" && present.name != b.name && !slices.Contains(b.earlier, present.name) {
		b.earlier = append(b.earlier, present.name)
	}
	return b, s.from.Do(func(ch *amqpclient.Channel) error {
		if err := ch.QueueBind(bindingOf(s.Source, b.name), false); err != nil {
			return fmt.Errorf("bind to exchange '%s': %w", *s.Source.Exchange, err)
		}
		for _, name := range b.earlier {
			if err := ch.QueueUnbind(bindingOf(s.Source, name)); err != nil {
				return fmt.Errorf("unbind queue '%s': %w", name, err)
			}
		}
		return nil
	})
}

// claimPlainQueue returns the name of a buffer at another broker that is named after the cluster without the site's tag, if this shovel
// takes it over. Otherwise it returns "".
func (s *shovel) claimPlainQueue(ctx context.Context) (string, error) {
	site, tagged := s.site.Untagged()
	if !tagged || s.from.URI.IsLocal {
		return "", nil
	}
	plain := s.bufferName(site)
	if claimed, err := s.from.ClaimPlainQueue(ctx, plain, s.bufferName(s.site.Name())); !claimed {
		return "", err
	}
	return plain, nil
}

// declareBuffer declares a durable buffer. If the user may declare only server-named queues, it declares an exclusive one instead, as
// RabbitMQ's shovels do.
func (s *shovel) declareBuffer(present buffer) (buffer, error) {
	var q door.QueueInfo
	err := s.site.Declare(s.progress, func(site string) (err error) {
		q, err = s.declareDurable(site)
		return err
	})
	if !amqpclient.HasReplyCode(err, door.AccessRefused) {
		return buffer{name: q.Name}, err
	}
	s.progress.Warn("shovel may not declare a durable queue, and loses what waits when it is interrupted", err)
	if present.exclusive {
		return buffer{name: present.name, exclusive: true}, nil
	}
	q, err = s.from.Declare(door.QueueDeclare{Exclusive: true})
	return buffer{name: q.Name, exclusive: true}, err
}

// declareDurable declares a buffer that, in this cluster or in another Warren, survives the loss of any single node. It prefers a mirrored
// queue, because a quorum queue without a majority would block all publishers of the exchange. An existing queue is used with the arguments
// that it has.
func (s *shovel) declareDurable(clusterSite string) (door.QueueInfo, error) {
	ensure := func(site string, defaults map[string]any) (door.QueueInfo, error) {
		args := map[string]any{"x-expires": bridge.QueueExpiry.Milliseconds()}
		maps.Copy(args, defaults)
		maps.Copy(args, s.Source.QueueArgs)
		if err := s.checkUnused(s.bufferName(site), bridge.Table(args)); err != nil {
			return door.QueueInfo{}, err
		}
		return s.from.EnsureQueue(s.bufferName(site), false, args)
	}
	if !s.from.URI.IsLocal {
		if s.from.MayMirror() {
			q, err := ensure(clusterSite, map[string]any{state.ArgMirrored: true})
			if !amqpclient.HasReplyCode(err, door.PreconditionFailed) { // a queue of another type has copies of its own
				return q, err
			}
		}
		return ensure(clusterSite, nil)
	}
	q, err := ensure(localSite, map[string]any{state.ArgQueueType: "classic", state.ArgMirrored: true})
	if amqpclient.HasReplyCode(err, door.PreconditionFailed) { // src-queue-args are those of another type
		q, err = ensure(localSite, map[string]any{state.ArgQueueType: "quorum"})
	}
	if !amqpclient.HasReplyCode(err, door.AccessRefused) { // the user's permissions may name the buffer with the cluster's site
		return q, err
	}
	q, err = ensure(clusterSite, map[string]any{state.ArgQueueType: "quorum"})
	if amqpclient.HasReplyCode(err, door.PreconditionFailed) { // quorum queues are switched off
		return ensure(clusterSite, nil)
	}
	return q, err
}

// checkUnused refuses a local queue that somebody else has declared under the buffer's name, with arguments that may drop or divert the
// shovel's messages. A queue that was once bound to the source exchange is the shovel's own, whatever has been edited since.
func (s *shovel) checkUnused(name string, want door.Table) (err error) {
	if !s.from.URI.IsLocal {
		return nil
	}
	s.View(func(st *state.State) {
		q, exists := st.Queue(s.from.VHost, name)
		if !exists || slices.Contains(st.SourcesOf(q.Vhost, name), *s.Source.Exchange) {
			return
		}
		args, _ := field.DecodeTable(q.Arguments) // they were checked at the declaration
		if ms, _ := field.Integer(args["x-expires"]); ms == earlierExpiry.Milliseconds() {
			delete(args, "x-expires")
		}
		for _, key := range slices.Sorted(maps.Keys(args)) {
			if key != state.ArgQueueType && key != state.ArgMirrored && fmt.Sprint(args[key]) != fmt.Sprint(want[key]) {
				err = fmt.Errorf("queue '%s' exists with another %s than the shovel's; delete it, or put that into src-queue-args", name, key)
				return
			}
		}
	})
	return err
}

// predecessors returns the buffers that the shovel used before the one with this name.
func (s *shovel) predecessors(name string) (found []string) {
	if s.from.URI.IsLocal {
		s.View(func(st *state.State) { found = s.localBuffers(st, name) })
	} else {
		for _, site := range s.site.Others(s.Cluster, s.OwnSite) {
			found = append(found, s.bufferName(site))
		}
	}
	if !s.from.URI.IsLocal && s.hasLocalBuffer(s.from) {
		found = append(found, s.bufferName(localSite))
	}
	// A local queue named after this cluster's site was certainly the shovel's. Any other queue that has consumers belongs to somebody
	// else.
	return slices.DeleteFunc(found, func(other string) bool {
		if s.from.URI.IsLocal && other == s.bufferName(s.site.Name()) {
			return false
		}
		q, err := s.from.Inspect(other)
		return err != nil && !amqpclient.IsQueueDown(err) || q.Consumers > 0
	})
}

// hasLocalBuffer reports whether c leads to a virtual host of this cluster in which the shovel has a buffer from the time
// when its src-uri named no host.
func (s *shovel) hasLocalBuffer(c *bridge.Connection) (has bool) {
	s.View(func(st *state.State) {
		_, has = st.Queue(c.VHost, s.bufferName(localSite))
		has = has && c.Cluster() == st.ClusterName() && cmp.Or(c.Site(), st.OwnSite()) == st.OwnSite()
	})
	return has
}

// localBuffers finds the shovel's other buffers in this cluster. The names that the cluster had under earlier releases are not recorded. A
// queue with any site in its name therefore counts if it is a quorum queue, as those releases made it. It might still belong to another
// cluster's shovel of the same name, so it is taken only at the shovel's first start with the present buffer, or if it was unbound then.
func (s *shovel) localBuffers(st *state.State, name string) (found []string) {
	bound := map[string]bool{}
	for _, b := range st.BindingsFrom(s.from.VHost, *s.Source.Exchange) {
		bound[b.Destination] = true
	}
	for _, q := range st.VhostQueues(s.from.VHost) {
		site, begins := strings.CutPrefix(q.Name, BufferPrefix+s.key.Name+" -> ")
		site, ends := strings.CutSuffix(site, ":"+s.key.VHost)
		alike := begins && ends && !strings.Contains(site, " -> ") && q.DeclaredType() == state.Quorum
		known := q.Name == s.bufferName(s.site.Name()) || q.Name == s.bufferName(s.Cluster)
		// The bindings differ in two cases: at the first start only the other queue is bound, and after it was unbound only the present
		// buffer is.
		if q.Name != name && (known || alike && bound[q.Name] != bound[name]) {
			found = append(found, q.Name)
		}
	}
	return found
}
