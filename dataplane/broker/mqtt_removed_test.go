package broker

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/mqtt/packet"
	"warren/metadata/state"
)

// What others take from a device: a binding, the exchange, or the right to its will.

func TestMQTTClientHearsOfARemovedBinding(t *testing.T) {
	withMQTT(t, 2, "", func(t *testing.T, n []*member) {
		operator := n[1].client()
		d := n[0].device(lasting("d")).on("a", 1).on("b", 1).on("own", 1)
		d.off("own")
		d.leave()
		d = n[0].device(lasting("d")).isPresent(true)
		bystander := n[0].device(lasting("e")).on("a", 1)
		check(t, operator.QueueUnbind(state.SessionPrefix+"dqos1", "a", "amq.topic", nil))
		refusedWith(t, d.ended(), packet.BrokerError)
		bystander.put(note("a", "for the other", 1), note("b", "kept", 1)).gets("for the other")
		n[1].device(lasting("d")).isPresent(false).Close() // it may not have got that CONNACK
		d = n[1].device(lasting("d")).isPresent(false)
		d.gets("kept")
		d.on("a", 1).leave()
		n[0].device(lasting("d")).isPresent(true)
	})
}

func TestMQTTClientsHearOfADeletedExchange(t *testing.T) {
	withMQTT(t, 1, "mqtt.exchange = devices", func(t *testing.T, n []*member) {
		operator := n[0].client()
		check(t, operator.ExchangeDeclare("devices", "topic", true, false, false, false, nil))
		n[0].device(lasting("away")).on("a", 1).leave()
		connected := []*device{n[0].device(hello{}).on("a", 0), n[0].device(hello{}).on("a", 1), n[0].device(hello{}).on("$share/g/a", 1)}
		check(t, operator.ExchangeDelete("devices", false, false))
		for _, d := range connected {
			refusedWith(t, d.ended(), packet.BrokerError)
		}
		if n[0].device(lasting("away")).isPresent(false).trySubscribe(packet.Filter{Text: "a", QoS: 1}) == nil {
			t.Error("a subscription works without its exchange")
		}
		check(t, operator.ExchangeDeclare("devices", "topic", true, false, false, false, nil))
		n[0].device(lasting("away")).isPresent(false).on("a", 1).put(note("a", "again", 1)).gets("again")
	})
}

func TestMQTTWillOfAnOutsiderEndsWithItsRight(t *testing.T) {
	var revoked atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // virtual time stands still beside a real socket
		answer := "allow"
		if revoked.Load() {
			answer = map[string]string{"kept": "allow", "revoked": "deny", "unanswered": "try later"}[r.FormValue("username")]
		}
		if revoked.Load() && r.FormValue("username") == "expelled" && r.URL.Path == "/vhost" {
			answer = "deny"
		}
		_, _ = io.WriteString(w, answer)
	}))
	t.Cleanup(service.Close)
	conf := "auth_backends.1 = internal\nauth_backends.2 = http\n"
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		conf += "auth_http." + path + "_path = " + service.URL + "/" + path + "\n"
	}
	for _, nodeGoes := range []bool{false, true} {
		withMQTT(t, 3, conf, func(t *testing.T, n []*member) {
			revoked.Store(false)
			watcher := n[0].device(hello{}).on("will", 1)
			for i, user := range []string{"kept", "revoked", "unanswered", "expelled"} {
				h := lasting(user)
				h.user, h.password, h.will = user, user, note("will", user, 1)
				h.will.Properties = packet.Properties{{ID: packet.WillDelay, Number: uint32(40 + i)}}
				if d := n[2].device(h); !nodeGoes {
					d.Close()
				}
			}
			if nodeGoes {
				n[0].awaitMirrors(state.SessionTable, 2)
				n[2].cutOff()
			}
			time.Sleep(38 * time.Second)
			revoked.Store(true)
			time.Sleep(time.Minute)
			watcher.gets("kept", "unanswered")
		})
	}
}
