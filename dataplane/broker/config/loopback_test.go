package config

import (
	"slices"
	"testing"
)

func TestGuestFromPrivateNetworks(t *testing.T) {
	const image = "\nwarren.guest_from_private_networks = true"
	for _, tc := range []struct {
		text, firstUser   string
		private, loopback bool
	}{
		{"", "", true, true},
		{"loopback_users.other = true", "guest", true, true},
		{"", "app", false, true},
		{"default_user = app", "", false, true},
		{"loopback_users.guest = true", "", false, true},
		{"loopback_users.guest = false", "app", false, false},
		{"loopback_users = none", "", false, false},
	} {
		c, _, err := Read(Sources{Files: []File{{"f", []byte(tc.text + image)}}, Getenv: func(name string) string {
			return map[string]string{"RABBITMQ_DEFAULT_USER": tc.firstUser}[name]
		}})
		if err != nil {
			t.Fatal(err)
		}
		if c.PrivateGuest != tc.private || slices.Contains(c.LoopbackUsers, "guest") != tc.loopback {
			t.Errorf("%+v: private %t, loopback users %q", tc, c.PrivateGuest, c.LoopbackUsers)
		}
		checkSettings(t, c)
	}
}
