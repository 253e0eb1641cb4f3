package admin

import (
	"slices"

	"warren/dataplane/base/info"
)

// Requests that change the declaration of existing queues.
const (
	// PlanAlterations says what AlterQueues would do to the named queue, or to each queue that the pattern matches. A pattern leaves out
	// exclusive queues and the broker's own. A change that is not possible is no error: its plan has Refusals.
	// Errors: CodeNoSuchVHost, CodeNotFound, CodeValidation for the pattern.
	PlanAlterations List[AlterRequest, info.AlterationPlan] = "plan_alterations"
	// AlterQueues alters the same queues. It lists each one when its master serves by the new declaration, and stops at the first
	// that is refused. Errors: those of PlanAlterations, and CodeRefused.
	AlterQueues List[AlterRequest, info.AlterationPlan] = "alter_queues"
)

// AlterRequest has the arguments of alter_queue. A queue's type is the argument x-queue-type in Set.
type AlterRequest struct {
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
	// Matching, unless it is empty, is a pattern that chooses the queues instead of Name.
	Matching string `msgpack:"matching"`

	Set     info.Arguments `msgpack:"set"`
	Unset   []string       `msgpack:"unset"`
	Durable bool           `msgpack:"durable"`
	// An altered queue still accepts declarations with its former arguments, so that old clients keep working. Finish ends that.
	Finish bool `msgpack:"finish"`

	// Accept lists the accepted losses. AllowOverflow also accepts the kind drops, and Force all other kinds.
	Accept        info.Accepted `msgpack:"accept"`
	Force         bool          `msgpack:"force"`
	AllowOverflow bool          `msgpack:"allow_overflow"`
	// HideClients leaves the clients' names out of the warnings, for a user who may not see other users' connections.
	HideClients bool `msgpack:"hide_clients"`
}

// Accepted returns all losses that the request accepts.
func (r AlterRequest) Accepted() info.Accepted {
	all := slices.Clone(r.Accept)
	for _, kind := range info.LossKinds() {
		if drops := kind == info.EffectDrops; (drops && r.AllowOverflow) || (!drops && r.Force) {
			all = append(all, info.AcceptedLoss{Kind: kind})
		}
	}
	return all
}
