package adopt

import (
	"cmp"
	"context"
	"slices"

	"warren/dataplane/info"
	"warren/metadata/policy"
)

// Policies do not go back, and those that only Warren has stay at a switch. So an exchange can lose the alternate exchange that a policy
// gives it, and then confirms and drops what no binding matches.

const alternateKey = "alternate-exchange"

// losingAlternate names the exchanges whose alternate exchange will be none or another in the other cluster.
func losingAlternate(ctx context.Context, home, other side, exchanges []info.Exchange, r record) ([]string, error) {
	now, err := home.policies(ctx)
	if err != nil {
		return nil, err
	}
	then, err := other.policies(ctx)
	if !r.Here {
		then = then.refreshed(now, r.Imported)
	}
	before, after := now.alternates(!r.Here), then.alternates(r.Here)
	return pick(exchanges, func(x info.Exchange) (string, bool) {
		was := before(x)
		lost := func(name string) bool { return name == "" || !slices.Contains(was, name) }
		return x.Name, cmp.Or(was...) != "" && slices.ContainsFunc(after(x), lost)
	}), err
}

// alternates says which alternate exchanges an exchange may get; "" stands for none. anyOfEqual is as for apply.
func (p policies) alternates(anyOfEqual bool) func(info.Exchange) []string {
	choose := ranked(p.user, anyOfEqual)
	fits := func(l listedPolicy) bool { return cmp.Or(l.ApplyTo, policy.ApplyToAll).Covers(policy.ApplyToExchanges) }
	return func(x info.Exchange) []string {
		chosen := choose(x.Name, fits)
		if own := textOf(x.Arguments, alternateKey); own != "" || len(chosen) == 0 {
			return []string{own}
		}
		return pick(chosen, func(l listedPolicy) (string, bool) { return textOf(l.Definition, alternateKey), true })
	}
}
