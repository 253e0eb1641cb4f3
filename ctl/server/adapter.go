package server

import (
	"context"
	"errors"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/server/internal/probe"
	"warren/ctl/server/launch"
	"warren/dataplane/broker"
	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/door"
	"warren/metadata/detector"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// adapter connects the handlers of operators' requests to the running broker node. Each group of handlers embeds it to look objects up, to
// propose changes to the metadata, and to reach the other members.
type adapter struct {
	cfg      launch.Config
	n        *broker.Node
	prober   *probe.Prober
	self     admin.Node // this node with all its handlers, for local requests
	standbys standbyReportCache
	addEvent func(history.Event) // adds to this node's history
}

// requireCaughtUp returns an error until the node has loaded the metadata and its definitions. Before that, it would wrongly answer that users,
// virtual hosts and queues do not exist.
func (a *adapter) requireCaughtUp() error {
	if err := a.refuseWhileHung(); err != nil {
		return err
	}
	if a.n.CaughtUp() && !a.n.HoldsClients() {
		return nil
	}
	return admin.Errorf(admin.CodeUnavailable, "node %s is starting; try again when it is up, or ask another node", a.cfg.Node)
}

// refuseWhileHung returns an error while the node's state machine hangs, so that health checks fail with the cause instead of blocking.
func (a *adapter) refuseWhileHung() error {
	if !a.n.Hangs() {
		return nil
	}
	return admin.Errorf(admin.CodeUnavailable, "node %s is paused, because %s; %s", a.cfg.Node, detector.Hangs, detector.HangRemedy)
}

// peer returns a client that sends admin requests to another node over the link between nodes.
func (a *adapter) peer(name string) admin.Node {
	return admin.NodeOverCall(func(ctx context.Context, request []byte) ([]byte, error) {
		answer, err := a.n.AskPeer(ctx, name, request)
		if err != nil {
			return nil, admin.Errorf(admin.CodeUnreachable, "%v", err)
		}
		return answer, nil
	})
}

// audit logs a change that an operator or a user of the HTTP API has requested, whether it was made or refused.
func (a *adapter) audit(by, request string, what []any, err error) {
	admin.AuditTo(a.cfg.Log, a.cfg.Node)(by, request, what, err)
}

// refusal translates an error of the broker into an admin.Error with the matching code. Unknown errors are returned unchanged.
func refusal(err error) error {
	var invalid *policy.ValidationError
	var refused *state.Error
	var exception *door.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, policy.ErrJSON):
		return admin.Errorf(admin.CodeBadJSON, "%v", policy.ErrJSON)
	case errors.As(err, &invalid):
		return admin.Errorf(admin.CodeValidation, "%s", invalid.Text)
	case errors.As(err, &refused):
		return admin.Errorf(codeOf(refused), "%s", refused.Error())
	case errors.As(err, &exception):
		if exception.Code == door.NotFound {
			return admin.Errorf(admin.CodeNotFound, "%s", exception.Text)
		}
		return admin.Errorf(admin.CodeRefused, "%s", exception.Text)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, broker.ErrNotUp),
		errors.As(err, new(*proposer.LaggingError)):
		return admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	return err
}

func codeOf(e *state.Error) admin.Code {
	switch e.Code {
	case state.CodeNotFound:
		if e.Kind == state.KindVhost {
			return admin.CodeNoSuchVHost
		}
		return admin.CodeNotFound
	case state.CodeExists:
		return admin.CodeAlreadyExists
	case state.CodeInUse, state.CodeLocked:
		return admin.CodeInUse
	case state.CodePattern:
		return admin.CodeValidation
	}
	return admin.CodeRefused
}

func (a *adapter) hasVhost(name string) (ok bool) {
	a.n.View(func(s *state.State) { _, ok = s.Vhost(name) })
	return ok
}

func noVhost(name string) error {
	return &admin.Error{Code: admin.CodeNoSuchVHost, Text: name}
}

// queue looks a queue up in the metadata. Its error says whether the queue or the whole virtual host is missing.
func (a *adapter) queue(vhost, name string) (q *state.Queue, err error) {
	ok, exists := false, false
	a.n.View(func(s *state.State) {
		q, ok = s.Queue(vhost, name)
		_, exists = s.Vhost(vhost)
	})
	switch {
	case !exists:
		return nil, noVhost(vhost)
	case !ok:
		return nil, admin.Errorf(admin.CodeNotFound, "no queue '%s' in vhost '%s'", name, vhost)
	}
	return q, nil
}

// propose commits one command to the metadata if the request's review admits it, and translates the error for the operator.
func (a *adapter) propose(ctx context.Context, cmd state.Command) error {
	return accessRefusal(a.carryOut(ctx, cmd, func() error {
		_, err := a.n.Propose(ctx, cmd)
		return err
	}))
}

// accessRefusal is like refusal, but for a missing user or virtual host the error's text is only its name.
func accessRefusal(err error) error {
	var refused *state.Error
	if errors.As(err, &refused) && refused.Code == state.CodeNotFound {
		switch refused.Kind {
		case state.KindUser:
			return &admin.Error{Code: admin.CodeNoSuchUser, Text: refused.Name}
		case state.KindVhost:
			return noVhost(refused.Name)
		}
	}
	return refusal(err)
}

// proposeAtomically commits the commands atomically. Several commands are wrapped in one state.Import.
func (a *adapter) proposeAtomically(ctx context.Context, cmds []state.Command) error {
	switch len(cmds) {
	case 0:
		return nil
	case 1:
		_, err := a.n.Propose(ctx, cmds[0])
		return err
	}
	all, err := state.NewImport(cmds)
	if err == nil {
		_, err = a.n.Propose(ctx, all)
	}
	return err
}

func (a *adapter) hasNode(name string) (known bool) {
	a.n.View(func(s *state.State) { _, known = s.Node(name) })
	return known
}
