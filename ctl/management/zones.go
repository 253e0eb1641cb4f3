package management

import "warren/ctl/admin"

func (r *request) tryZone() (any, error) {
	return admin.TryZone.Ask(r.Context(), r.node(), admin.Named{Name: r.path["zone"]})
}
