package amqp

import (
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// The mechanisms of authentication.
const (
	plain    = "PLAIN"
	amqPlain = "AMQPLAIN"
	external = door.MechanismExternal
)

// mechanisms lists the login mechanisms that this client is offered. EXTERNAL needs TLS, except for a connection from within this
// process, which is offered nothing else.
func (c *conn) mechanisms() []string {
	if c.client.LocalUser != nil {
		return []string{external}
	}
	all := c.srv.cfg.Mechanisms
	if c.info.TLS == nil {
		all = slices.DeleteFunc(slices.Clone(all), func(m string) bool { return m == external })
	}
	return all
}

// credentials extracts the user and the password from connection.start-ok. With EXTERNAL, the user is that of the client's
// certificate. The error is a *door.Error.
func (c *conn) credentials(ok *codec.ConnectionStartOk) (cred door.Credentials, err error) {
	cred = door.Credentials{Mechanism: ok.Mechanism}
	if !slices.Contains(c.mechanisms(), ok.Mechanism) {
		return cred, door.Errorf(door.CommandInvalid, "unknown authentication mechanism '%s'", ok.Mechanism)
	}
	switch ok.Mechanism {
	case plain:
		cred.Username, cred.Password, err = door.ParsePlain([]byte(ok.Response))
	case amqPlain:
		cred.Username, cred.Password, err = parseAMQPlain(ok.Response)
	default:
		cred.Username, err = c.client.CertificateUser()
	}
	return cred, err
}
