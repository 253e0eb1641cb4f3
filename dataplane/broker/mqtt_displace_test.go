package broker

import (
	"sync"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/state"
)

func TestMQTTClientIsDisplacedOnlyByItsUserOrWithPermission(t *testing.T) {
	withMQTT(t, 3, "", func(t *testing.T, n []*member) {
		as := func(user string) hello { return hello{id: "d", user: user, password: user} }
		for user, queues := range map[string]string{"owner": "", "stranger": "", "successor": "^mqtt-subscription-dqos1$"} {
			n[0].do(&state.PutUser{User: state.User{Name: user, PasswordHash: state.HashPassword([4]byte{}, user)}},
				&state.SetPermission{Permission: state.Permission{User: user, Vhost: "/", Configure: queues, Write: "topic", Read: queues}})
		}
		watcher, first := n[0].device(hello{}).on("a", 1), n[0].device(as("owner"))
		for _, at := range n[:2] {
			_, err := at.tryDevice(as("stranger"))
			refusedWith(t, err, packet.NotAuthorized)
		}
		first.put(note("a", "undisturbed", 1))
		watcher.gets("undisturbed")

		var hammering sync.WaitGroup
		hammering.Go(func() { _, _ = n[2].tryDevice(as("stranger")) })
		time.Sleep(100 * time.Millisecond) // the stranger's claim waits, and must not keep the owner out
		second := n[1].device(as("owner"))
		hammering.Wait()
		refusedWith(t, first.ended(), packet.TakenOver)
		third := n[2].device(as("successor"))
		refusedWith(t, second.ended(), packet.TakenOver)
		third.leave()
		n[0].device(as("stranger"))
	})
}
