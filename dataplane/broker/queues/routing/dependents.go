package routing

import (
	"bytes"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/state"
)

// Dependents returns the queues and exchanges that name an exchange as their dead letter exchange or alternate exchange.
func Dependents(s *state.State, vhost, name string) info.ExchangeDependents {
	d := info.ExchangeDependents{DeadLettersOf: []string{}, AlternateOf: []string{}}
	encoded := []byte(name)
	for _, q := range s.VhostQueues(vhost) {
		// Few arguments need decoding, which matters to a client that deletes many exchanges in a virtual host with many queues.
		if byPolicy, _ := q.Effective.String("dead-letter-exchange"); byPolicy != name && !bytes.Contains(q.Arguments, encoded) {
			continue
		}
		args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
		if to := declare.SettingsOf(q, args).DeadLetters; to.On && !to.Due && to.Exchange == name {
			d.DeadLettersOf = append(d.DeadLettersOf, q.Name)
		}
	}
	for _, x := range s.Exchanges(vhost) {
		if alternate, named := AlternateOf(x); named && alternate == name && x.Name != name {
			d.AlternateOf = append(d.AlternateOf, x.Name)
		}
	}
	return d
}

// AlternateOf returns the alternate exchange that an exchange has from its arguments or its policy.
func AlternateOf(x *state.Exchange) (name string, named bool) {
	const key = "alternate-exchange"
	if len(x.Effective) == 0 && !bytes.Contains(x.Arguments, []byte(key)) {
		return "", false
	}
	args, _ := declare.Arguments(x.Arguments) // arguments that cannot be read have no effect
	name, named = withPolicy(args, x.Effective)[key].(string)
	return name, named
}
