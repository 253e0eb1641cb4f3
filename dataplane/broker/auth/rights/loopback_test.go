package rights

import (
	"fmt"
	"strings"
	"testing"
)

func TestLoopback(t *testing.T) {
	const (
		local   = "only connect via localhost; to allow the login from anywhere, set loopback_users."
		private = "only connect from private addresses"
		page    = "set web_mqtt.allow_origins.1 = https://news.test"
	)
	usual, image := Loopback{Users: []string{"an.na", "guest"}}, Loopback{Users: []string{"an.na", "guest"}, PrivateGuest: true}
	check := func(l Loopback, user string, login Login, want string) {
		t.Helper()
		login.IsUser, login.OriginsKey = func(name string) bool { return name == user }, "web_mqtt.allow_origins"
		if err := l.Check(login); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s with %+v under %+v: %v, want %q", user, login, l, err, want)
		}
	}
	for _, address := range []string{"127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1"} {
		for _, l := range []Loopback{usual, image} {
			check(l, "guest", Login{Password: "guest", Address: address}, "")
			check(l, "guest", Login{Password: "guest", Address: address, ForeignOrigin: "https://news.test"}, page)
			check(l, "an.na", Login{Password: "own", Address: address, ForeignOrigin: "https://news.test"}, page)
			check(l, "app", Login{Password: "guest", Address: address, ForeignOrigin: "https://news.test"}, "")
		}
	}
	for _, address := range []string{
		"10.0.0.1", "172.17.0.3", "192.168.1.1", "100.64.0.1", "100.127.255.255", "169.254.1.1", "::ffff:100.64.0.1", "fd00::1", "fe80::1%eth0", "fec0::1",
	} {
		check(usual, "guest", Login{Password: "guest", Address: address}, local+"guest = false")
		check(image, "an.na", Login{Password: "guest", Address: address}, local+`an\.na = false`)
		check(image, "guest", Login{Password: "guest", Address: address}, "")
		check(image, "guest", Login{Password: "guest", Address: address, Proxy: "10.0.0.2"}, "")
		check(image, "guest", Login{Password: "guest", Address: address, Proxy: "203.0.113.9"}, private)
		check(image, "guest", Login{Password: "guest", Address: address, ForeignOrigin: "https://news.test"}, page)
	}
	for _, address := range []string{"203.0.113.9", "172.32.0.1", "100.128.0.1", "2001:db8::1", "::ffff:203.0.113.9", ""} {
		check(usual, "guest", Login{Password: "own", Address: address}, local)
		check(image, "guest", Login{Password: "guest", Address: address}, private)
		check(image, "guest", Login{Address: address}, private) // as with amqp1_0.default_user = guest
		check(image, "guest", Login{Password: "own", Address: address, ForeignOrigin: "https://news.test"}, "")
	}
}

func TestPasswordThatEverybodyKnowsStaysOnTheHost(t *testing.T) {
	for _, c := range []struct {
		known    string
		login    Login
		admitted bool
	}{
		{"known", Login{Password: "known", Address: "10.0.0.1"}, false},
		{"known", Login{Password: "known", Address: "127.0.0.1", ForeignOrigin: "https://news.test"}, false},
		{"known", Login{Password: "known", Address: "127.0.0.1"}, true},
		{"known", Login{Password: "own", Address: "10.0.0.1"}, true},
		{"", Login{Address: "10.0.0.1"}, true},
	} {
		if err := (Loopback{Password: c.known}).Check(c.login); (err == nil) != c.admitted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
