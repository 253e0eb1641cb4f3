package session

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// An x-recent-history exchange keeps its newest messages, and replays them to each newly bound destination. A replay can fail after the
// binding was made, and the client's next bind must then repeat it although the binding exists. So the metadata record which connection has
// claimed the replay of a binding, until that connection finishes or releases the replay, or another connection seizes it after a timeout.

const (
	// replayTimeout limits a replay, in which a new binding's destination receives the messages that an x-recent-history exchange
	// remembers. It also limits the wait for another connection's replay.
	replayTimeout = time.Minute
	// releaseTimeout limits the attempt to give up the claim on a failed replay, so that the next bind can repeat it.
	releaseTimeout = 5 * time.Second
	claimPause     = 200 * time.Millisecond
)

// bindWithHistory adds a binding from an x-recent-history exchange, and returns when the destination has the history. If an earlier bind
// was interrupted, the history is replayed from its beginning.
func (c *topology) bindWithHistory(ctx context.Context, b state.Binding) error {
	ctx, release := context.WithCancel(ctx)
	defer release()
	history, err := c.history(ctx, b.Source) // read before the binding exists, so that no message arrives twice
	if err != nil {
		return err
	}
	if claimed, err := c.claimReplay(ctx, b); err != nil || !claimed {
		return refusal(err)
	}
	end := &state.ReplayHistory{Binding: b, Owner: c.sess.owner(), Step: state.ReplayFinish}
	failure := c.replay(ctx, history, &b)
	if failure != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		end.Step = state.ReplayRelease
	}
	if _, err := c.propose(ctx, end); failure == nil {
		return refusal(err)
	}
	return failure // if the release failed too, releaseReplays repeats it, or the next bind seizes the replay
}

// claimReplay adds the binding, and reports whether this connection has to replay the history. While another connection is
// replaying it, claimReplay waits, and after replayTimeout takes the replay over.
func (c *topology) claimReplay(ctx context.Context, b state.Binding) (bool, error) {
	for deadline := time.Now().Add(replayTimeout); ; {
		claim := &state.ReplayHistory{Binding: b, Owner: c.sess.owner(), Step: state.ReplayClaim}
		if time.Now().After(deadline) {
			claim.Step = state.ReplaySeize
		}
		if r, err := c.propose(ctx, claim); !errors.Is(err, state.ErrInUse) {
			return r.Created, err
		}
		if !retry.Sleep(ctx, claimPause) {
			return false, ctx.Err()
		}
	}
}

// releaseReplays gives up the replays that were claimed by this incarnation's connections which have ended, so that the next bind
// need not wait for them. A connection cannot always do that itself: a node without a majority closes its clients, and cannot
// propose anything then.
func (s *Service) releaseReplays(ctx context.Context) {
	var releases []*state.ReplayHistory
	s.cfg.Node.View(func(st *state.State) { releases = st.ReplayReleases(s.cfg.Self.Name, s.cfg.Self.Incarnation) })
	for _, release := range releases {
		if s.owners.isOpen(release.Owner.Connection) {
			continue
		}
		if _, err := s.cfg.Node.Propose(ctx, release); err != nil {
			s.cfg.Log.Debug("could not release the replay of a connection that has ended; trying again", "error", err)
			return
		}
	}
}

// history reads what an x-recent-history exchange remembers, oldest first.
func (c *topology) history(ctx context.Context, name string) ([]message.Message, error) {
	q, ok := c.service.cfg.Routes.Queue(c.vhost, state.HistoryQueue(name))
	if !ok {
		return nil, nil // the exchange was just deleted
	}
	// Depth returns only after this channel's earlier publishes have arrived, and waits for a new master if necessary.
	if _, _, err := c.queues.Depth(ctx, c.service.proxy(q)); err != nil {
		return nil, callError(q, err)
	}
	if now, ok := c.service.cfg.Routes.Queue(c.vhost, q.Name); ok {
		q = now
	}
	// The depth cannot serve as the count: it omits messages that are being fetched from another copy after damage.
	all, err := c.service.cfg.Peek(ctx, q, int(declare.SettingsFromRecord(q).MaxLength.Value))
	if err != nil {
		return nil, door.Errorf(door.NotFound, "the history of exchange '%s' cannot be read at present; bind again: %v", name, err)
	}
	return all, nil
}

// replay publishes the history of a binding's source to its destination, and returns when the queues have confirmed it. As with any
// publish, a full queue may refuse messages.
func (c *topology) replay(ctx context.Context, history []message.Message, b *state.Binding) error {
	limited, cancel := c.service.cfg.Stalls.WithTimeout(ctx, replayTimeout)
	defer cancel()
	err := c.publishHistory(limited, history, b)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return replayFailed(b, "a queue did not confirm it within "+clock.Words(replayTimeout))
	}
	return err
}

// publishHistory publishes the history to the binding's destination on an internal channel, and waits for all confirms. It fails
// if a queue lacks the messages for another reason than being full.
func (c *topology) publishHistory(ctx context.Context, history []message.Message, b *state.Binding) error {
	publisher := queueproxy.NewPublisher(c.service.cfg.Queues.NewInternalChannel)
	defer publisher.Close(ctx)
	used := map[string]bool{}
	for _, m := range history {
		queues, err := c.replayTargets(m, b)
		if err != nil {
			return err
		}
		var targets []*queueproxy.Proxy
		for _, q := range queues {
			targets, used[q.Name] = append(targets, c.service.proxy(q)), true
		}
		if len(targets) == 0 {
			continue
		}
		if _, err := publisher.Publish(ctx, targets, m); err != nil {
			return err
		}
	}
	if err := publisher.AwaitAnswers(ctx); err != nil {
		return err
	}
	if why := c.whyReplayIncomplete(used, len(publisher.Refused()) > 0); why != "" {
		return replayFailed(b, why)
	}
	return nil
}

// whyReplayIncomplete returns why the queues that have answered a replay did not receive the history. refused says whether any message was nacked.
// The result is "" if the queues have the history, or if a length limit can explain the nacks.
func (c *topology) whyReplayIncomplete(queues map[string]bool, refused bool) string {
	unexplained := refused
	for name := range queues {
		switch q, exists := c.service.cfg.Routes.Queue(c.vhost, name); {
		case !exists:
		case q.Status == state.QueueDown:
			return "queue '" + name + "' is down"
		case refused && !q.HasMinCopies():
			return "queue '" + name + "' has too few synchronised copies"
		default:
			s := declare.SettingsFromRecord(q)
			refusesWhenFull := s.Overflow != queue.DropHead && (s.MaxLength.Set || s.MaxBytes.Set)
			unexplained = unexplained && !refusesWhenFull
		}
	}
	if unexplained {
		return "a queue has refused it"
	}
	return ""
}

// replayFailed is the refusal of a bind whose history could not be replayed.
func replayFailed(b *state.Binding, why string) error {
	return door.Errorf(door.NotFound, "the history of exchange '%s' cannot be replayed at present; bind again: %s", b.Source, why)
}

// replayTargets are the queues that a message of the history reaches through a binding.
func (c *topology) replayTargets(m message.Message, b *state.Binding) (queues []*state.Queue, err error) {
	if b.Kind == state.KindExchange {
		m.Exchange = b.Destination
		scratch := exchange.Scratch{Pick: rand.Uint64()}
		if err := c.service.cfg.Routes.Route(c.vhost, &m, &scratch, func(q *state.Queue) { queues = append(queues, q) }); err != nil {
			return nil, unroutable(c.vhost, &m, err)
		}
	} else if q, ok := c.service.cfg.Routes.Queue(c.vhost, b.Destination); ok && !state.IsHoldingQueue(q.Name) {
		queues = append(queues, q)
	}
	return slices.DeleteFunc(queues, func(q *state.Queue) bool { return q.Name == state.HistoryQueue(b.Source) }), nil
}
