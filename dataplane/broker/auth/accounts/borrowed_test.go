package accounts

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/broker/config"
	"warren/metadata/parameter"
)

func TestAddressesThatBorrowFromTheNode(t *testing.T) {
	const guest, keys = "loopback_users.guest = false", "warren.key_files = policymaker"
	const image = "warren.guest_from_private_networks = true"
	for _, tc := range []struct{ line, protocol, uri, remedy string }{
		{"", "amqp091", "amqp://", ""},
		{"", "amqp091", "amqp://app:secret@localhost", ""},
		{"", "amqp091", "amqp://localhost", guest},
		{"", "amqp091", "amqp://any.example", guest},
		{"", "amqp091", "amqp://guest@127.1", guest},
		{"", "amqp091", "amqp://%47uest:guest@[::1]", guest},
		{"", "amqp091", "amqps://h?auth_mechanism=external", ""},
		{"", "amqp091", "amqps://h?auth_mechanism=external&auth_mechanism=plain", guest},
		{"", "amqp10", "amqp://localhost", ""},
		{"", "amqp10", "amqp://localhost?sasl=plain", guest},
		{"amqp1_0.default_user = guest", "amqp10", "amqp://localhost", guest},
		{"anonymous_login_user = guest", "amqp10", "amqp://app:secret@localhost?sasl=none", guest},
		{"loopback_users.ops = true", "amqp091", "amqp://ops:secret@localhost", "loopback_users.ops = false"},
		{guest, "amqp091", "amqp://localhost", ""},
		{image, "amqp091", "amqp://localhost", guest},
		{image, "amqp091", "amqp://guest:own@other.example", ""},
		{"", "amqp091", "amqp://guest:own@other.example", guest},
		{image + "\namqp1_0.default_user = guest", "amqp10", "amqp://localhost", guest},
		{"", "amqp091", "amqps://app:secret@h?certfile=both.pem", keys},
		{"", "amqp10", "amqps://h?sasl=external&certfile=a.pem&keyfile=a.key", keys},
		{keys, "amqp091", "amqps://app:secret@h?certfile=both.pem", ""},
	} {
		cfg, _, err := config.Parse("f", []byte(tc.line))
		if err != nil {
			t.Fatal(err)
		}
		all, err := parameter.Addresses(parameter.ComponentShovel, fmt.Sprintf(`{"src-protocol":%q,"src-uri":%q}`, tc.protocol, tc.uri))
		if err != nil {
			t.Fatal(err)
		}
		err = CheckURICredentials(cfg, all[0])
		if (err == nil) != (tc.remedy == "") || err != nil && !strings.Contains(err.Error(), tc.remedy) {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
