package broker

import (
	"runtime"
	"testing"
	"time"

	"warren/dataplane/broker/bridge/federation"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

func shovelOf(more string) state.Command {
	return &state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s",
		Value: `{"src-uri":"amqp://","src-queue":"ha.from","dest-uri":"amqp://","dest-queue":"ha.to"` + more + `}`}
}

func (m *member) shovels() bool {
	jobs := m.Jobs()
	return jobs != nil && len(jobs.Statuses(parameter.ComponentShovel)) > 0
}

// A shovel that has done its work takes itself out of the metadata, but never a successor of its name.
func TestShovelRemovesItself(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		record := func() (p *state.Parameter) {
			n[0].View(func(s *state.State) { p, _ = s.Parameter("/", parameter.ComponentShovel, "s") })
			return p
		}
		c := n[0].client().declare("ha.from", nil).declare("ha.to", nil)
		n[0].do(shovelOf(`,"src-delete-after":2`))
		first := record()
		c.publish("ha.from", "1", "2", "3")
		until(t, "it is gone", func() bool { return record() == nil && !n[0].shovels() })
		c.empties("ha.to", "1", "2")
		n[0].do(shovelOf(""))
		must.Succeed(t, n[0].current.Load().removeParameter(t.Context(), first))
		c.empties("ha.to", "3")
		if record() == nil {
			t.Error("the successor was removed")
		}
	})
}

// A queue that a policy federates gets its link when it is declared, and loses it when it is deleted.
func TestLinksFollowQueues(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("upstream", nil)
		n[0].do(&state.SetParameter{Vhost: "/", Component: "federation-upstream", Name: "u", Value: `{"uri":"amqp://","queue":"upstream"}`})
		n[0].policy("^federated", `{"federation-upstream":"u"}`)
		time.Sleep(time.Second)
		c.publish("upstream", "1")
		must.Succeed(t, next(t, c.declare("federated", nil).consume("federated")).Ack(false))
		_, err := c.QueueDelete("federated", false, false, false)
		must.Succeed(t, err)
		until(t, "the link is gone", func() bool { return len(n[0].Jobs().Statuses(federation.QueueLink)) == 0 })
	})
}

func TestManyChangesShareOneAssignmentOfJobs(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		const changes = 10_000
		inc, before := n[0].current.Load(), runtime.NumGoroutine()
		inc.assigning.Lock()
		for range changes {
			inc.reassignJobs()
		}
		started := runtime.NumGoroutine() - before
		inc.assigning.Unlock()
		if started > changes/2 { // the count includes the goroutines of other tests
			t.Errorf("%d changes start %d assignments", changes, started)
		}
	})
}
