package adopt

import (
	"cmp"
	"context"
	"slices"

	"warren/dataplane/base/info"
	"warren/metadata/policy"
)

// alternateKey names the alternate exchange in an exchange's arguments and in a policy.
//
// Policies are not copied back to RabbitMQ, and policies that only Warren has stay in force after a switch. A move can therefore take away
// the alternate exchange that a policy gave to an exchange, which then confirms and drops unroutable messages.

const alternateKey = "alternate-exchange"

// compareAlternates finds the alternate exchanges, and the exchanges that will have none or another in the other cluster. home is the
// cluster that serves the virtual host now, and r.Here says that home is Warren.
func (e *inventory) compareAlternates(ctx context.Context, home, other side, r record) error {
	now, err := home.policies(ctx)
	if err != nil {
		return err
	}
	then, err := other.policies(ctx)
	if err != nil {
		return err
	}
	if !r.Here {
		then = then.refreshed(now, r.Imported) // the next import gives Warren the old cluster's policies
	}
	before, after := now.alternates(!r.Here), then.alternates(r.Here) // anyOfEqual is true for RabbitMQ's side
	e.alternates = map[string]string{}
	for _, x := range e.topology.Exchanges {
		was := except(before(x), func(name string) bool { return name == "" })
		e.alternates[x.Name] = cmp.Or(was...)
		if len(was) > 0 && slices.ContainsFunc(after(x), func(name string) bool { return !slices.Contains(was, name) }) {
			e.losingAlternate = append(e.losingAlternate, x.Name)
		}
	}
	return nil
}

// alternates returns a function that lists the alternate exchanges which an exchange may get from its argument or these
// policies; "" stands for none. With anyOfEqual, any of the policies with the highest priority may apply, as in RabbitMQ.
func (p policies) alternates(anyOfEqual bool) func(info.Exchange) []string {
	choose := ranked(p.user, anyOfEqual)
	fits := func(l listedPolicy) bool { return cmp.Or(l.ApplyTo, policy.ApplyToAll).Covers(policy.ApplyToExchanges) }
	return func(x info.Exchange) []string {
		chosen := choose(x.Name, fits)
		if own := textOf(x.Arguments, alternateKey); own != "" || len(chosen) == 0 {
			return []string{own}
		}
		return filterMap(chosen, func(l listedPolicy) (string, bool) { return textOf(l.Definition, alternateKey), true })
	}
}
