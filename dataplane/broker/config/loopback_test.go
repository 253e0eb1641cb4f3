package config

import (
	"reflect"
	"slices"
	"strings"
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
		{"loopback_users.guest = FALSE", "", false, false},
		{"loopback_users.guest = guest", "", false, true},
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

func TestOtherWordsForLoopbackUsersGiveAWarning(t *testing.T) {
	for _, text := range []string{"loopback_users.admin = admin", "loopback_users.1 = admin", "loopback_users.guest = guest"} {
		c, warnings, err := Parse("f", []byte(text))
		if err != nil || len(warnings) != 1 || !slices.Equal(c.LoopbackUsers, []string{"guest"}) {
			t.Errorf("%s: warnings %v, error %v; want one warning, and only guest as a loopback user", text, warnings, err)
		}
	}
}

// Every key that takes true or false gives the same result for TRUE or False, unless its value is free text.
func TestTrueAndFalseInAnyCase(t *testing.T) {
	read := func(name, value string) (*Config, bool) {
		c, _, err := Parse("f", []byte(strings.ReplaceAll(name, "*", "x")+" = "+value))
		return c, err == nil
	}
	for _, k := range keys() {
		if _, takesAnything := read(k.name, "anything"); takesAnything {
			continue
		}
		for _, value := range []string{"TRUE", "False"} {
			want, valid := read(k.name, strings.ToLower(value))
			if got, ok := read(k.name, value); ok != valid || (valid && !reflect.DeepEqual(got, want)) {
				t.Errorf("%s = %s differs from its form in lower case", k.name, value)
			}
		}
	}
	if c, ok := read("default_pass", "FALSE"); !ok || c.DefaultPassword != "FALSE" {
		t.Error("a password has been changed")
	}
}
