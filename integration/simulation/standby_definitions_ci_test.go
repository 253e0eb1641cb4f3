//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/standby"
)

// A shovel between two queues of another broker passes no gate.
func TestStandbySealStopsShovels(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		s.mustPromote(standby.PromoteOptions{})
		must(t, order(s.primary.Nodes[0], admin.SetParameter, admin.ParameterChange{
			VHost: "/", Component: "shovel", Name: "far",
			Value: `{"src-uri":"amqp://guest:guest@f1","src-queue":"q","dest-uri":"amqp://guest:guest@f1","dest-queue":"moved"}`,
		}))
		time.Sleep(20 * time.Second)
		n := s.target.Nodes[0]
		n.holdsNumbers("q", 0, 5)
		publish(t, n.channel(), "q", 5, 7)
		s.unseal(s.primary)
		time.Sleep(20 * time.Second)
		n.holdsNumbers("moved", 5, 7)
	})
}

func TestStandbyGetsThePrimarysUsers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		for password, c := range map[string]*Cluster{"later": s.primary, "first": s.target} {
			must(t, c.Nodes[0].importFile(fmt.Appendf(nil, `{"users":[{"name":"shop","password":%q,"tags":[]}]}`, password)))
		}
		must(t, order(s.primary.Nodes[0], admin.DeleteUser, admin.ObjectName{Name: "guest"}))
		s.mustPromote(standby.PromoteOptions{})
		if users := s.target.Nodes[0].metadataNow().Users(); len(users) != 1 || !users[0].CheckPassword("later") {
			t.Errorf("the new cluster has %d users, or its own password", len(users))
		}
	})
}
