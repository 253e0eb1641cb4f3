package check

import (
	"fmt"
	"maps"
	"slices"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// UnroutableDeadLetterWarnings returns warnings about a policy whose queues' dead letters reach no queue, or may reach the wrong one. The
// policy must already be set in s. There is no warning where the route depends on each message's own key or headers. An operator sees the
// warnings when setting the policy, because the queues would later drop such dead letters without an error.
func UnroutableDeadLetterWarnings(s *state.State, p *state.Policy) []string {
	// own is the dead-letter address that the policy itself defines. A queue's arguments may override either part of it.
	var own declare.DeadLetters
	own.Exchange, own.On = p.Definition.String("dead-letter-exchange")
	own.Key, own.HasKey = p.Definition.String("dead-letter-routing-key")
	if !own.On && !own.HasKey || p.ApplyTo == policy.ApplyToExchanges {
		return nil
	}
	queues := slices.DeleteFunc(s.VhostQueues(p.Vhost), func(q *state.Queue) bool {
		return !q.HasPolicy || q.Policy != p.Name || q.Type == state.Stream || state.IsHoldingQueue(q.Name)
	})
	if why := deadEnd(s, p.Vhost, own); len(queues) == 0 && own.On && why != "" {
		return []string{"its dead letters have no route: " + why}
	}
	var found queueFindings
	ends := map[declare.DeadLetters]string{}
	for _, q := range queues {
		to := declare.SettingsFromRecord(q).DeadLetters
		if _, known := ends[to]; !known {
			ends[to] = deadEnd(s, p.Vhost, to)
		}
		// mixed means that the queue has replaced the policy's exchange, but still uses the policy's key.
		mixed := own.On && own.HasKey && to.Exchange != own.Exchange && to.Key == own.Key
		switch why := ends[to]; {
		case why != "" && mixed:
			found.add("the dead letters of ", q, " have no route: "+why+". The exchange is the queue's own, and the key is the policy's")
		case why != "":
			found.add("the dead letters of ", q, " have no route: "+why)
		case mixed:
			found.add("the dead letters of ", q, fmt.Sprintf(" go to the queue's own exchange '%s' with the policy's key '%s'", to.Exchange, to.Key))
		}
	}
	return found.sentences()
}

// deadEnd says why dead letters sent to an address cannot reach any queue. It returns "" if they can.
func deadEnd(s *state.State, vhost string, to declare.DeadLetters) string {
	reached := routing.ReachableQueues(s, loss.Address{VHost: vhost, Exchange: to.Exchange, Key: to.Key, HasKey: to.HasKey})
	maps.DeleteFunc(reached, func(name string, _ bool) bool {
		_, exists := s.Queue(vhost, name)
		return !exists || state.IsHistoryQueue(name)
	})
	switch _, exists := s.Exchange(vhost, to.Exchange); {
	case !to.On:
		return "there is no dead-letter-exchange"
	case to.Exchange == "" && !to.HasKey, len(reached) > 0:
		return ""
	case to.Exchange == "":
		return fmt.Sprintf("queue '%s' does not exist", to.Key)
	case !exists:
		return fmt.Sprintf("exchange '%s' does not exist", to.Exchange)
	case to.HasKey:
		return fmt.Sprintf("exchange '%s' leads to no queue for the key '%s'", to.Exchange, to.Key)
	}
	return fmt.Sprintf("exchange '%s' leads to no queue", to.Exchange)
}
