package management

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// alterQueue changes a queue's declaration, for a user who could delete the queue and declare it again in the new way. A dry run answers
// with the plan even if that has refusals. A real run answers with the plan that it has carried out.
func (r *request) alterQueue() (any, error) {
	a, dryRun, err := r.alteration()
	if err == nil {
		err = r.checkQueuePermission(rights.Configure, a.Name)
	}
	if err == nil {
		err = r.needQueue()
	}
	if err != nil {
		return nil, err
	}
	var plan info.AlterationPlan
	err = admin.PlanAlterations.Each(r.Context(), r.node(), a, func(only info.AlterationPlan) error {
		plan = only
		return nil
	})
	if err != nil {
		return nil, err
	}
	if plan.Protected && !r.principal.Has(rights.Administrator) { // a limit could empty the queue
		return nil, badRequest("queue '%s' is protected from deletion, so only an administrator may alter it", a.Name)
	}
	if r.isGuarded() {
		plan = plan.WithoutSentencesOfEffects()
	}
	if err := r.mayDeadLetterTo(plan.DeadLetterExchange); err != nil || dryRun {
		return plan, err
	}
	if len(plan.Refusals) > 0 {
		refused := badRequest("queue '%s' was not altered: %s", a.Name, strings.Join(plan.Refusals, ". "))
		if consent := info.AcceptanceOf(a.Accepted().Unaccepted(plan.Effects)); len(consent) > 0 && !r.isGuarded() {
			refused.reason += fmt.Sprintf(". To accept the losses, send the header %s: %s", acceptHeader, consent)
		}
		refused.more = map[string]any{"effects": plan.Effects}
		return nil, refused
	}
	review, _ := admin.ReviewOf(r.Context())
	review.Accept = a.Accepted()
	if proceed, err := review.Admit(plan.Effects); !proceed {
		return nil, err
	}
	review.Effects = plan.Effects
	_, err = admin.AlterQueues.All(r.Context(), r.node(), a) // the node checks the queue again
	return plan, err
}

var alterationKeys = []string{"set", "unset", "type", "durable", "finish", "dry_run", "force", "allow_overflow"}

// alteration reads the request's body.
func (r *request) alteration() (a admin.AlterRequest, dryRun bool, _ error) {
	b, err := r.body()
	if err != nil {
		return a, false, err
	}
	for _, key := range slices.Sorted(maps.Keys(b)) {
		if !slices.Contains(alterationKeys, key) { // a mistyped dry_run must not make the change
			return a, false, badRequest("unknown key %q; the keys are %s", key, strings.Join(alterationKeys, ", "))
		}
	}
	a.VHost, a.Name, a.HideClients = r.path["vhost"], r.path["name"], !r.principal.Has(rights.Monitoring)
	review, _ := admin.ReviewOf(r.Context())
	a.Accept = review.Accept
	var set info.Arguments
	queueType, err := b.text("type")
	err = cmp.Or(err, b.read("set", &set), b.read("unset", &a.Unset))
	for _, flag := range []struct {
		key string
		to  *bool
	}{{"durable", &a.Durable}, {"finish", &a.Finish}, {"force", &a.Force}, {"allow_overflow", &a.AllowOverflow}, {"dry_run", &dryRun}} {
		if err == nil {
			*flag.to, err = b.flag(flag.key)
		}
	}
	arguments := door.Table{}
	maps.Copy(arguments, field.TableOf(set))
	if queueType != "" {
		arguments[state.ArgQueueType] = queueType
	}
	a.Set = arguments.Describe()
	return a, dryRun, err
}

// mayDeadLetterTo checks the permissions that a declaration with a dead letter exchange needs: to read the queue, and to write to the
// exchange. exchange is nil for a declaration without one.
func (r *request) mayDeadLetterTo(exchange *string) error {
	if exchange == nil {
		return nil
	}
	if err := r.checkPermission(door.KindExchange, rights.Write, *exchange); err != nil {
		return err
	}
	return r.checkQueuePermission(rights.Read, r.path["name"])
}
