package config

import (
	"strings"
	"testing"
)

func TestListsThatAListenerDoesNotUse(t *testing.T) {
	const lists = "warren.crl.directories.1 = /lists\n"
	const both = lists + `listeners.ssl.1 = 5671
ssl_options.certfile = c
ssl_options.keyfile = k
ssl_options.cacertfile = a
ssl_options.verify = verify_peer
ssl_options.crl_check = true
management.ssl.port = 443
management.ssl.cacertfile = a
management.ssl.verify = verify_peer
`
	for text, want := range map[string]string{
		lists: "warren.crl.directories has no effect", both: "management.ssl.crl_check is not set",
	} {
		if _, warnings, err := Parse("f", []byte(text)); len(warnings) != 1 || !strings.Contains(warnings[0].Text, want) {
			t.Errorf("%v, %v; want %s", warnings, err, want)
		}
	}
	mustParse(t, both, "management.ssl.crl_check = peer")
}
