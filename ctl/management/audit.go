package management

import (
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/bounds"
)

// change runs f on an AMQP channel, like withChannel, and writes an audit record. It is for changes of queues, exchanges and bindings: the
// node audits admin requests itself, but treats operations on a channel as ordinary client traffic.
func (r *request) change(name string, f func(*amqpclient.Channel) error) error {
	return r.audit(name, r.withChannel(f))
}

// audit logs who requested the operation name on the object in the URL path, and the outcome. It returns err.
func (r *request) audit(name string, err error) error {
	var what []any
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(r.path))) { // reverse order puts vhost first, as in the node's own records
		what = append(what, key, bounds.Clip(r.path[key], bounds.Name))
	}
	admin.AuditTo(r.api.log, r.api.node.Name())(admin.Actor(r.Context()), name, what, err)
	return err
}
