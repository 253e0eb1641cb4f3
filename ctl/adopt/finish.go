package adopt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file ends an adoption. The home is the cluster that serves the clients: Warren if the record's Here is set, and otherwise the old
// cluster. The other cluster is being retired, and must be left without clients, links and messages. The mover is the job that moves the
// messages between the clusters.

// recountTimeout is how long a finish waits for the mover to count the streams.
const recountTimeout = 2*auditTimeout + statusTimeout

// Finish answers admin.FinishAdoption.
func (s *Service) Finish(ctx context.Context, c admin.AdoptionChange) error {
	return repeatIfStale(func() error { return s.finish(ctx, c) })
}

// finish ends an adoption by deleting its record. Without Force, it refuses while anything depends on the cluster being retired, which is
// the one that does not serve the clients.
func (s *Service) finish(ctx context.Context, c admin.AdoptionChange) error {
	r, err := s.record(c.VHost)
	if err == nil && !c.Force {
		if err = s.checkNothingLeft(ctx, r, c.IgnoreClients); err != nil {
			err = fmt.Errorf("%w (--force finishes anyway)", err)
		}
	}
	// Without the record, the imported links would start in Warren too, and consume the old cluster's messages.
	for _, l := range s.links(r.vhost) {
		if _, imported := r.Imported[keyOf(l.Component, l.Name)]; err == nil && !r.Here && imported {
			err = s.remove(ctx, withdrawnDefinition{vhost: r.vhost, kind: l.Component, name: l.Name})
		}
	}
	if err == nil {
		_, err = s.Propose(ctx, &state.ClearParameter{
			Vhost: r.vhost, Component: state.ComponentAdoption, Name: state.AdoptionName, Version: r.version, Term: r.term,
		})
	}
	return err
}

// checkNothingLeft checks that no clients, links or messages depend on the cluster being retired.
func (s *Service) checkNothingLeft(ctx context.Context, r record, ignoreClients bool) error {
	if r.Phase != parameter.Settled {
		return errors.New("it is moving: wait for the move to finish")
	}
	var refusals []error
	if waiting := s.waitingLinks(r); len(waiting) > 0 {
		refusals = append(refusals,
			fmt.Errorf("the shovels or upstreams %s wait for another virtual host to go back: move that, or clear them", listNames(waiting)))
	}
	clients, messages := s.checkNoClientsLeft(ctx, r, ignoreClients), s.checkNoMessagesLeft(ctx, r, ignoreClients)
	if clients != nil && messages != nil && clients.Error() == messages.Error() { // both checks failed because the cluster does not answer
		messages = nil
	}
	return errors.Join(append(refusals, s.checkForeignLinks(r), clients, messages)...)
}

// checkNoMessagesLeft checks that the cluster being retired has no messages.
func (s *Service) checkNoMessagesLeft(ctx context.Context, r record, ignoreClients bool) error {
	_, other := s.sides(r)
	if warren, isHere := other.(warrenSide); isHere {
		if left, err := warren.nonEmptyMQTTTables(ctx, func(q info.Queue) uint64 { return q.MessagesDLX }); err != nil || len(left) > 0 {
			return cmp.Or(err, fmt.Errorf("wills or messages with QoS 2 wait in %s for a queue that is full or down", listNames(left)))
		}
	}
	delayed, err := other.delays(ctx) // ask first, so that a message that becomes due meanwhile is found in its queue
	if err != nil {
		return err
	}
	all, err := other.queues(ctx, true) // with their sizes
	if err != nil {
		return err
	}
	if left := delayed.withoutHoldingQueues(all).waiting(); len(left) > 0 {
		return fmt.Errorf("delayed messages are left in the cluster being retired, in the exchanges %s", listNames(left))
	}
	if err := checkQueuesEmpty(ctx, other, all, ignoreClients); err != nil {
		return err
	}
	if streams := names(all, queue.isStream); len(streams) > 0 {
		return s.checkStreamsCopied(ctx, r.vhost, streams)
	}
	return nil
}

// checkNoClientsLeft checks that no client still uses the cluster being retired.
func (s *Service) checkNoClientsLeft(ctx context.Context, r record, ignore bool) error {
	if !r.Here {
		theirs, err := takeSnapshot(ctx, s.old(r))
		if err == nil && theirs.Passed > 0 {
			err = fmt.Errorf("clients that Warren passes through to the old cluster: %d. Switch, or point them back", theirs.Passed)
		}
		return err
	}
	if err := s.old(r).checkSingleCluster(ctx); err != nil {
		return err
	}
	if err := s.old(r).checkAllNodesRun(ctx); err != nil {
		return err
	}
	theirs, err := s.old(r).checkNoClients(ctx, ignore)
	if err == nil && !ignore && theirs.Passed > 0 && retry.Sleep(ctx, statisticsLag) { // the switch may have only just closed them
		theirs, err = s.old(r).checkNoClients(ctx, ignore)
	}
	if err == nil && !ignore && theirs.Passed > 0 {
		err = fmt.Errorf("clients that a node of Warren still passes through, because it has missed the switch: %d. Bring that node back, "+
			"or close their connections in the old cluster", theirs.Passed)
	}
	return err
}

// checkQueuesEmpty makes sure that a side's queues have neither messages nor consumers.
func checkQueuesEmpty(ctx context.Context, other side, all []queue, ignoreClients bool) error {
	// The listed figures are checked too, because a passive declaration omits unacknowledged messages, and reports a quorum queue as empty
	// if its leader is slow or down.
	held := func(q queue) bool {
		inQuorumQueue, withClients := q.Type == quorum && q.Messages > 0, ignoreClients && q.Unacknowledged > 0
		return q.isMovable() && (inQuorumQueue || q.letters || withClients) // letters: dead letters wait in the queue
	}
	if left := names(all, held); len(left) > 0 {
		return fmt.Errorf("messages are left in the cluster being retired, in the queues %s", listNames(left))
	}
	conn, err := other.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	replicated := names(all, func(q queue) bool { return q.Type == quorum })
	return eachQueue(ctx, conn, names(all, func(q queue) bool { return !q.Exclusive && !q.isStream() }), func(l *queueInspector, name string) error {
		q, err := l.inspect(name)
		// RabbitMQ also reports a quorum queue as empty while its leader is slow or down, so a basic.get must confirm the report.
		if _, doubtful := slices.BinarySearch(replicated, name); err == nil && doubtful && q.Messages+q.Consumers == 0 {
			q, _, err = l.verifyEmpty(name)
		}
		if q.Messages > 0 || q.Consumers > 0 {
			return fmt.Errorf("%d messages and %d consumers are left in the cluster being retired", q.Messages, q.Consumers)
		}
		if err != nil {
			return err
		}
		return whole(conn, name) // fails if the queue may still get lost messages back from a mirror
	})
}

// checkStreamsCopied fails if streams of the cluster being retired have messages that the home lacks.
func (s *Service) checkStreamsCopied(ctx context.Context, vhost string, streams []string) error {
	left, err := s.leftInStreams(ctx, vhost, streams)
	if len(left) > 0 {
		return fmt.Errorf("messages that the other cluster lacks are left in the streams %s; copy them with a shovel", listNames(left))
	}
	return err
}

// leftInStreams names the streams with messages that the serving cluster lacks. It asks the mover to count again. The mover knows where its
// copy ended, or else compares the streams.
func (s *Service) leftInStreams(ctx context.Context, vhost string, streams []string) ([]string, error) {
	account, err := s.askMover(ctx, admin.AdoptionVersion{VHost: vhost, Retry: true})
	for end := time.Now().Add(recountTimeout); err == nil && !account.Complete; {
		if time.Now().After(end) || !retry.Sleep(ctx, pollInterval) {
			return nil, fmt.Errorf("the streams cannot be counted: %s", cmp.Or(account.Problem, "messages are still moving"))
		}
		account, err = s.Account(ctx, vhost)
	}
	return filterMap(account.Queues, func(q info.QueueMoveCounts) (string, bool) {
		return fmt.Sprintf("%s (%d)", q.Queue, q.Left), q.Left > 0 && slices.Contains(streams, q.Queue)
	}), err
}
