//go:build ci

package broker

import (
	"slices"
	"testing"
	"time"

	"warren/metadata/state"
)

func TestMQTTSessionOfAPublisherIsPresent(t *testing.T) {
	eachEnd(t, "", func(t *testing.T, n []*member, goes func()) {
		n[0].device(lasting("sensor")).isPresent(false).put(note("a", "1", 1))
		goes()
		n[1].comeBack(lasting("sensor")).isPresent(true)
	})
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		n[0].device(lasting("subscriber")).on("a", 1).put(note("b", "", 1)).leave()
		if slices.Contains(n[0].queueNames(), state.SessionTable) {
			t.Error("a session with a queue has caused a table")
		}
		n[0].device(lasting("d")).put(note("b", "", 1)).on("a", 1).leave()
		n[0].tableIsEmpty(state.SessionTable)

		n[0].do(&state.PutUser{User: state.User{Name: "heir", PasswordHash: state.HashPassword([4]byte{}, "heir")}},
			&state.SetPermission{Permission: state.Permission{User: "heir", Vhost: "/", Write: "topic"}})
		brief := hello{id: "sensor", resume: true, expiry: 30}
		heir := hello{id: "sensor", resume: true, expiry: 30, user: "heir", password: "heir"}
		for _, ends := range []func(){func() { time.Sleep(time.Minute) }, func() { n[0].device(hello{id: "sensor"}).leave() }} {
			n[0].device(brief).isPresent(false).Close() // its first message has not arrived
			n[0].device(heir).isPresent(true).leave()
			ends()
		}
		n[0].device(brief).isPresent(false)
	})
}
