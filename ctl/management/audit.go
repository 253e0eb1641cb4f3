package management

import (
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/bounds"
)

// change is withChannel for a change of queues, exchanges or bindings. The node audits the requests of package admin, but takes what
// comes over a channel for the work of a client.
func (r *request) change(name string, f func(*amqpclient.Channel) error) error {
	return r.audit(name, r.withChannel(f))
}

// audit logs who asked for a change of what the path names, and its outcome. It returns err.
func (r *request) audit(name string, err error) error {
	var what []any
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(r.path))) { // vhost first, as the node has it
		what = append(what, key, bounds.Clip(r.path[key], bounds.Name))
	}
	admin.AuditTo(r.api.log, r.api.node.Name())(admin.Actor(r.Context()), name, what, err)
	return err
}
