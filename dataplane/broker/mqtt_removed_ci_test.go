//go:build ci

package broker

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/state"
)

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
