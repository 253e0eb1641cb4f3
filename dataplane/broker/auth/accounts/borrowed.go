package accounts

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/config"
	"warren/metadata/parameter"
)

// CheckURICredentials returns an error if the URI of a shovel or federation upstream would log in with a privilege of the node that the URI's
// author lacks: the node's key files, or its access to the loopback interface. Only administrators may use such a URI. The URI's host makes
// no difference, because any name or address may lead back to the node.
func CheckURICredentials(cfg *config.Config, u parameter.URI) error {
	if cfg.Auth.GuardKeyFiles && u.Options().KeyFile != "" {
		return errors.New("it names a certfile or keyfile of the node; to let policymakers use those, set warren.key_files = policymaker")
	}
	anonymous, _ := cfg.AMQP10.Anonymous()
	user, password := u.Login(anonymous)
	return CheckURIUser(cfg, user, password)
}

// CheckURIUser is the part of CheckURICredentials that concerns loopback_users. It compares names as an LDAP directory would, since a
// directory may check the login.
func CheckURIUser(cfg *config.Config, user, password string) error {
	i := slices.IndexFunc(cfg.LoopbackUsers, func(name string) bool { return directoryName(name) == directoryName(user) })
	if user == "" || i < 0 {
		return nil
	}
	name := cfg.LoopbackUsers[i]
	if (rights.Loopback{PrivateGuest: cfg.PrivateGuest}).Exempts(name, password) {
		return nil
	}
	return fmt.Errorf("it logs in as '%s', whom loopback_users admits only from a node's own host; give the address another user, "+
		"or set loopback_users.%s = false to admit that user from anywhere", name, strings.ReplaceAll(name, ".", `\.`))
}
