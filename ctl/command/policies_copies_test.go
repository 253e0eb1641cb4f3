package command

import (
	"context"
	"testing"

	"warren/ctl/admin"
)

func (f *fakeNode) policySingleCopies(ctx context.Context, _ admin.PolicyTrial) (admin.SingleCopies, error) {
	if f.singleCopies == nil {
		return admin.SingleCopies{}, nil
	}
	return f.singleCopies(ctx)
}

// The warning goes to standard error, and changes neither standard output nor the exit status.
func TestSetPolicyWarnsOfSingleCopies(t *testing.T) {
	const sync = "  rabbitmqctl -n rmq1@localhost sync_queue -p / "
	for want, single := range map[string]admin.SingleCopies{
		"":                                   {},
		"of up to 1000 messages in 1 queue.": {Messages: 1000, Queues: 1, Names: []string{"a"}},
		sync + "'a b'\n" + sync + "-- -c\n":  {Messages: 2, Queues: 2, Names: []string{"a b", "-c"}},
		"Do the same for 6 more queues":      {Messages: 9, Queues: 4, Uncounted: 3, Names: []string{"a"}},
		"one copy of an unknown number of messages in 2 queues":         {Uncounted: 2, Names: []string{"a", "b"}},
		"1 message in 1 queue, and of an unknown number of messages in": {Messages: 1, Queues: 1, Uncounted: 1, Names: []string{"a", "b"}},
	} {
		s := newSession(t)
		s.node.singleCopies = func(context.Context) (admin.SingleCopies, error) { return single, nil }
		s.run("rabbitmqctl", "-q", "set_policy", "ha", "^", `{"ha-mode":"all"}`).want(t, exitOK, "", want)
		s.run("rabbitmqctl", "-q", "set_operator_policy", "ha", "^", `{"max-length":9}`).want(t, exitOK, "", want)
	}
}

func TestSetPolicySucceedsIfSingleCopiesAreNotCountedInTime(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	s.node.singleCopies = func(ctx context.Context) (admin.SingleCopies, error) {
		<-ctx.Done()
		return admin.SingleCopies{}, ctx.Err()
	}
	s.run("rabbitmqctl", "-q", "-t", "2", "set_policy", "ha", "^", `{"ha-mode":"all"}`).want(t, exitOK, "", "could not be counted")
	s.run("rabbitmqctl", "-q", "-t", "2", "set_policy", "ha", "^", `{"max-length":9}`).want(t, exitOK, "", "")
}
