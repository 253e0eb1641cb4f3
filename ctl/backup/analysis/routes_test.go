package analysis

import (
	"fmt"
	"testing"

	"warren/ctl/backup/catalog"
	"warren/dataplane/broker/brokertest"
	"warren/metadata/state"
)

// retryLoops has pairs of a work queue and a retry queue, which pass dead letters to each other through two shared exchanges.
func retryLoops(t *testing.T, pairs int) (r *routes) {
	m := brokertest.NewMetadata(t)
	for kind, next := range map[string]string{"work": "retry", "retry": "work"} {
		m.Must(&state.DeclareExchange{Vhost: "/", Name: kind, Type: "direct"})
		m.SetPolicy("^"+kind, `{"message-ttl":1000,"dead-letter-exchange":"`+next+`"}`)
		for i := range pairs {
			name := fmt.Sprint(kind, i)
			m.Must(&state.DeclareQueue{Vhost: "/", Name: name, Durable: true, Node: brokertest.Self})
			m.Must(&state.Bind{Binding: state.Binding{Vhost: "/", Source: kind, Kind: state.KindQueue, Destination: name, RoutingKey: fmt.Sprint(i)}})
		}
	}
	m.View(func(s *state.State) { r = newRoutes(s) })
	return r
}

func TestQueuesOfOneDeadLetterExchangeShareAPrediction(t *testing.T) {
	const pairs = 20
	r := retryLoops(t, pairs)
	r.reachedFrom(catalog.Object{Kind: catalog.Queue, VHost: "/", Name: "work0"})
	clear(r.reachCache)
	every, _ := r.reachedFrom(catalog.Object{Kind: catalog.Queue, VHost: "/", Name: "work1"})
	if len(every) != 2*pairs-1 || every[queueKey("/", "work1")] > 0 || len(r.reachCache) > 0 {
		t.Errorf("the second queue reaches %v, and has routed %d times", every, len(r.reachCache))
	}
}

func TestMessageThatReturnsToItsQueueCountsOnce(t *testing.T) {
	every, _ := retryLoops(t, 1).reachedFrom(catalog.Object{Kind: catalog.Queue, VHost: "/", Name: "work0"})
	if len(every) != 1 || every[queueKey("/", "retry0")] != 1 {
		t.Errorf("the queue reaches %v", every)
	}
}
