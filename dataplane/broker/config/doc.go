// Package config reads rabbitmq.conf: its syntax, and the keys that Warren understands, into one typed Config.
//
// Start with Parse, which is pure: text in, a Config or the complete list of what is wrong with the text out. A key has
// RabbitMQ's name wherever RabbitMQ has the key; ours begin with "warren.". A key that nobody knows is an error that names
// file and line, because a misspelt key that is silently ignored is found out in an outage. A key that RabbitMQ knows and
// that has no meaning here is a Warning, so that a file of RabbitMQ's can be used as it is; one that says who may connect, or
// what they may do, and that cannot be kept here is an error.
//
//	sources.go   Read: files and environment variables become lines; syntax.go, terms.go and advanced.go read the two formats
//	names.go     settings that have another name in Erlang's terms
//	lookup.go    each line goes to its key
//	keys.go      the table of keys, one line a key; auth.go, http.go, ssl.go, … add theirs, in the forms of forms.go
//	restrictions.go, certificates.go, ldap.go and environment.go: what restricts access
//	foreign.go   RabbitMQ's other keys
//	finish.go    what several keys say together
//	config.go    the result and its defaults
package config
