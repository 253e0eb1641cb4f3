package node

import (
	"context"
	"errors"

	"warren/ctl/admin"
	"warren/dataplane/broker"
	"warren/dataplane/broker/proposer"
	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// adapter carries out the requests of operators on a node whose application runs.
type adapter struct {
	process
	n   *broker.Node
	web *web // nil while the node starts
}

// node is the node for operators.
func (a *adapter) node() admin.Node {
	ofMetadata := admin.Guarded(a.caughtUp, a.queueHandlers(), a.mirroringHandlers(), a.memberHandlers(), a.copyHandlers(), a.topologyHandlers(), a.policyHandlers(),
		a.userHandlers(), a.limitHandlers(), a.parameterHandlers(), a.definitionHandlers(), a.backupHandlers(), a.forecastHandlers(),
		a.mqttHandlers())
	return admin.NewHandlers(nil, ofMetadata, a.process.handlers(), a.clusterHandlers(), a.runtimeHandlers(), a.historyHandlers(), a.clientHandlers(),
		a.jobHandlers(), a.adoptionHandlers(), a.doctorHandlers()).Audited(a.audit)
}

// caughtUp refuses requests until the node has loaded the metadata and its definitions. Before that it would deny that users, virtual hosts and queues exist.
func (a *adapter) caughtUp() error {
	if a.n.CaughtUp() && !a.n.HoldsClients() {
		return nil
	}
	return admin.Errorf(admin.CodeUnavailable, "node %s is starting; try again when it is up, or ask another node", a.cfg.Node)
}

// peer is another node, asked over the link between nodes.
func (a *adapter) peer(name string) admin.Node {
	return admin.Over(func(ctx context.Context, request []byte) ([]byte, error) {
		answer, err := a.n.AskPeer(ctx, name, request)
		switch {
		case errors.Is(err, link.ErrUnknownMethod):
			return nil, admin.Errorf(admin.CodeUnsupported, "%s runs an older version", name)
		case err != nil:
			return nil, admin.Errorf(admin.CodeUnreachable, "%v", err)
		}
		return answer, nil
	})
}

// audit logs what operators and users of the HTTP API change, and what is refused to them.
func (a *adapter) audit(by, request string, what []any, err error) {
	admin.AuditTo(a.cfg.Log, a.cfg.Node)(by, request, what, err)
}

// refusal translates an error of the broker.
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

func noVhost(name string) error { return &admin.Error{Code: admin.CodeNoSuchVHost, Text: name} }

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
