package management

import (
	"warren/ctl/admin"
	"warren/dataplane/broker/rights"
)

// listFindings is warren doctor. A user without the tag monitoring is told of the nodes, and of the queues that he or she may see.
func (r *request) listFindings() (any, error) {
	var scope admin.Scope
	if !r.principal.Has(rights.Monitoring) {
		if err := r.readPermissions(); err != nil {
			return nil, err
		}
		scope = admin.Scope{Limited: true, VHosts: r.vhosts()}
	}
	return admin.Examine.Ask(r.Context(), r.node(), scope)
}
