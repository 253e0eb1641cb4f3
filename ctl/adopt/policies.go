package adopt

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/metadata/policy"
)

// This file predicts which policy a queue will get in a cluster, before the queue exists there. The checks before a move need that, because
// a policy of the destination can give a queue a limit that drops the arriving messages.

// listedPolicy is a policy as the HTTP API lists it.
type listedPolicy struct {
	Name, Pattern string
	ApplyTo       policy.ApplyTo `json:"apply-to"`
	Priority      int64
	Definition    info.Arguments
}

// policies are the policies of a virtual host in one cluster. They are used to predict the limits that a queue will have there before it is
// declared.
type policies struct{ user, operator []listedPolicy }

func (o rabbitSide) policies(ctx context.Context) (p policies, err error) {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return o.get(ctx, "policies/"+url.PathEscape(o.vhost), &p.user) })
	g.Go(func() error { return o.get(ctx, "operator-policies/"+url.PathEscape(o.vhost), &p.operator) })
	err = g.Wait()
	return p, err
}

func (h warrenSide) policies(ctx context.Context) (p policies, err error) {
	list := func(request admin.List[admin.ObjectName, info.Policy], into *[]listedPolicy) error {
		return request.Each(ctx, h.Node(h.Self), admin.ObjectName{VHost: h.vhost}, func(one info.Policy) error {
			l := listedPolicy{Name: one.Name, Pattern: one.Pattern, ApplyTo: policy.ApplyTo(one.ApplyTo), Priority: one.Priority}
			if err := one.Definition.Read(&l.Definition); err != nil {
				return fmt.Errorf("read policy '%s': %w", one.Name, err)
			}
			*into = append(*into, l)
			return nil
		})
	}
	if err = list(admin.ListPolicies, &p.user); err == nil {
		err = list(admin.ListOperatorPolicies, &p.operator)
	}
	return p, err
}

// refreshed returns Warren's policies as they will be after the next import: the old cluster's policies (theirs), and those of Warren's
// that were neither imported nor have the name of one of theirs. imported lists the definitions of the last import.
func (p policies) refreshed(theirs policies, imported map[string]string) policies {
	join := func(kind string, ours, theirs []listedPolicy) []listedPolicy {
		return slices.Concat(theirs, except(ours, func(l listedPolicy) bool {
			_, fromThere := imported[keyOf(kind, l.Name)]
			return fromThere || slices.ContainsFunc(theirs, func(other listedPolicy) bool { return other.Name == l.Name })
		}))
	}
	return policies{join(admin.SectionPolicies, p.user, theirs.user), join(check.ComponentOperator, p.operator, theirs.operator)}
}

// apply returns the queues with the policies that they would get. Of policies with equal priority, Warren takes the
// first by name and RabbitMQ any; with anyOfEqual, a queue gets the limits of all of them.
func (p policies) apply(all []queue, anyOfEqual bool) []queue {
	user, operator := definitionChooser(p.user, anyOfEqual), definitionChooser(p.operator, anyOfEqual)
	all = slices.Clone(all)
	for i, q := range all {
		all[i].Policy = slices.Concat(operator(q), user(q))
	}
	return all
}

// ranked returns a function that finds the matching policy with the highest priority for an object's name. With anyOfEqual,
// it finds all that share this priority.
func ranked(all []listedPolicy, anyOfEqual bool) func(name string, fits func(listedPolicy) bool) []listedPolicy {
	all = slices.SortedFunc(slices.Values(all), func(a, b listedPolicy) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Name, b.Name))
	})
	matchers := make([]*policy.Matcher, len(all))
	for i, l := range all {
		matchers[i], _ = policy.StoredMatcher(l.Pattern) // a nil matcher is allowed; see matches
	}
	return func(name string, fits func(listedPolicy) bool) (chosen []listedPolicy) {
		for i, l := range all {
			if len(chosen) > 0 && (!anyOfEqual || l.Priority < chosen[0].Priority) {
				break
			}
			if fits(l) && matches(matchers[i], name) {
				chosen = append(chosen, l)
			}
		}
		return chosen
	}
}

// definitionChooser returns a function that gives the definition which a queue gets from these policies. If several may apply, it
// assumes the worst.
func definitionChooser(all []listedPolicy, anyOfEqual bool) func(queue) info.Arguments {
	choose := ranked(all, anyOfEqual)
	return func(q queue) (definition info.Arguments) {
		chosen := choose(q.Name, func(l listedPolicy) bool { return l.fits(q) })
		for _, l := range chosen {
			definition = append(definition, l.Definition...)
		}
		if len(chosen) > 1 {
			return worstOf(definition, q)
		}
		return definition
	}
}

// worstOf returns the worst case for a queue that may get any one of several policies, whose definitions are concatenated. It removes the
// settings that would preserve messages, and keeps the limits of the queue's arguments even where a policy would replace them.
func worstOf(definitions info.Arguments, q queue) info.Arguments {
	worst := except(definitions, func(a info.Argument) bool {
		return a.Name == deadLetterKey || a.Name == "overflow" && (q.Type != quorum || a.Value.Text == rejectPublish)
	})
	for _, a := range q.Arguments {
		if key, known := strings.CutPrefix(a.Name, "x-"); known && q.policyOverrides(key) {
			worst = append(worst, info.Argument{Name: key, Value: a.Value})
		}
	}
	return worst
}

// matches reports whether a policy's pattern matches a name. It says yes if the pattern cannot be evaluated, since an
// overlooked limit loses messages.
func matches(m *policy.Matcher, name string) bool {
	if m == nil {
		return true
	}
	is, err := m.Match(name)
	return is || err != nil
}

// fits reports whether the policy can apply to a queue of that type. A policy with a key that the type does not support (a foreign key) is
// skipped entirely.
func (l listedPolicy) fits(q queue) bool {
	kind := policy.ApplyToClassic
	if q.Type == quorum {
		kind = policy.ApplyToQuorum
	} else if q.isStream() {
		kind = policy.ApplyToStreams
	}
	var keys policy.Definition
	for _, a := range l.Definition {
		keys = append(keys, policy.Entry{Key: a.Name})
	}
	return cmp.Or(l.ApplyTo, policy.ApplyToAll).Covers(kind) && keys.ForeignKey(kind) == ""
}
