//go:build ci

package broker

import (
	"testing"
	"time"

	"warren/metadata/state"
)

func TestMQTTWillsOfANodeThatGoes(t *testing.T) {
	eachEnd(t, "warren.mqtt_will_grace = 20s", func(t *testing.T, n []*member, goes func()) {
		n[0].do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}},
			&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Write: ".*"}})
		watcher := n[2].device(hello{}).on("will", 1)
		for _, id := range []string{"returns", "stays away"} {
			n[0].device(hello{id: id, will: note("will", id, 1)})
		}
		n[0].device(hello{id: "forbidden", user: "app", password: "app", will: note("will", "forbidden", 1)})
		n[0].do(&state.ClearPermission{User: "app", Vhost: "/"})
		n[1].device(hello{id: "elsewhere", will: note("will", "elsewhere", 1)})
		goes()
		time.Sleep(10 * time.Second)
		n[1].comeBack(hello{id: "returns"})
		watcher.gets()
		time.Sleep(time.Minute)
		watcher.gets("stays away")
	})
}
