package parameter

import (
	"fmt"
	"slices"
	"strings"

	"warren/metadata/policy"
)

// CheckNoLoop refuses, with a *policy.ValidationError, a shovel that would move the same messages for ever because its destination is its
// source. Check must have accepted the value. The rule is no part of Check, since shovels that are stored or configured must stay valid.
func CheckNoLoop(component, name, value string) error {
	if component != ComponentShovel {
		return nil
	}
	s, err := ParseShovel(value)
	if err != nil {
		return err
	}
	endsByItself := s.WholeQueue || s.Count >= 0
	source := s.sourceIfDestination()
	if endsByItself || source == "" || !shareVHost(s.Source.URIs, s.Destination.URIs) {
		return nil
	}
	return &policy.ValidationError{Text: fmt.Sprintf("shovel '%s' leads from %s back into it, and would move the same messages for ever; "+
		"choose another destination, or set src-delete-after", name, source)}
}

// sourceIfDestination names the source if the destination has the same name, and returns "" otherwise.
func (s Shovel) sourceIfDestination() string {
	from, to := s.Source, s.Destination
	same := func(a, b *string) bool { return a != nil && b != nil && *a == *b }
	byDefaultExchange := same(to.Exchange, new("")) && same(to.Key, from.Queue)
	// A destination that omits the exchange or the key keeps those of each message.
	keepsExchange := to.Queue == nil && to.Address == "" && (to.Exchange == nil || same(to.Exchange, from.Exchange))
	keepsKey := to.Key == nil || same(to.Key, from.Key)
	switch {
	case same(from.Queue, to.Queue), byDefaultExchange:
		return fmt.Sprintf("queue '%s'", *from.Queue)
	case from.Exchange != nil && keepsExchange && keepsKey:
		return fmt.Sprintf("exchange '%s'", *from.Exchange)
	case from.Address != "" && from.Address == to.Address:
		return fmt.Sprintf("the address '%s'", from.Address)
	}
	return ""
}

// shareVHost reports whether an address of each list names the same virtual host of the same broker, as far as their texts tell.
func shareVHost(some, others []URI) bool {
	return slices.ContainsFunc(some, func(a URI) bool {
		return slices.ContainsFunc(others, func(b URI) bool {
			sameBroker := strings.EqualFold(a.Host, b.Host) && (a.IsLocal || a.Port == b.Port)
			return sameBroker && a.ShovelVHost() == b.ShovelVHost()
		})
	})
}
