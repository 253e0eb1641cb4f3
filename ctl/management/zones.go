package management

import "warren/ctl/admin"

// whatIfZone handles GET what-if/zone/{zone}. It predicts what would happen to the queues if all nodes of an availability zone failed, and
// changes nothing.
func (r *request) whatIfZone() (any, error) {
	return admin.TryZone.Ask(r.Context(), r.node(), admin.ObjectName{Name: r.path["zone"]})
}
