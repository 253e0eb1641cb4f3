package config

import (
	"cmp"
	"fmt"
)

// Unserved is a configured listener that stays closed because it could serve no client. RabbitMQ or an earlier release started with such a
// listener, so the node does too. It appears in no other field of the Config.
type Unserved struct {
	Listener
	Purpose string // such as "STOMP over TLS"
	Cause   string
	Remedy  string // a whole sentence
}

// closeListeners moves listeners from the configuration to Config.Unserved, with a warning.
func (p *parser) closeListeners(all *[]Listener, purpose, cause, remedy string) {
	for _, at := range *all {
		p.c.Unserved = append(p.c.Unserved, Unserved{at, purpose, cause, remedy})
		p.warn("the listener for %s on %s stays closed: %s. %s", purpose, at.Address(), cause, remedy)
	}
	*all = nil
}

// closeIfNoCertificate closes TLS listeners whose group of keys names no certificate. As in RabbitMQ, the certificate's file may also hold the
// key.
func (p *parser) closeIfNoCertificate(all *[]Listener, purpose, group string, t *ClientTLS) {
	if t.CertFile == "" {
		p.closeListeners(all, purpose, "it has no certificate",
			fmt.Sprintf("Set %s.certfile and %[1]s.keyfile, or remove the listener; then restart the node.", group))
	} else if len(*all) > 0 {
		t.KeyFile = cmp.Or(t.KeyFile, t.CertFile)
	}
}
