// Package config reads rabbitmq.conf: its syntax, and the keys that Warren understands, into one typed Config.
//
// Start with Parse, which is pure: it takes text, and returns a Config or the complete list of the text's faults. A key has RabbitMQ's name
// wherever RabbitMQ has the key; Warren's own begin with "warren.". An unknown key is an error that names file and line, because a misspelt
// key that is silently ignored is discovered in an outage. A key of RabbitMQ that has no meaning here gives a Warning, so that RabbitMQ's
// files can be used unchanged. It is an error, however, if it restricts who may connect or what they may do, and Warren cannot enforce it.
//
// The table of keys is built with constructors. value(name, field, form) is a key that sets one field, list one with numbered entries, set
// one that adds names to a set, and none one that empties a group. again makes an alias of a key, and accepted a key that is checked but
// has no effect. bounded replaces RabbitMQ's value for "no limit" by a limit, and lenient turns a key's errors into warnings.
//
// A form, such as text, flag, number, word or whole (a duration in whole units), reads and writes a value; optional and given omit an unset
// value when settings are shown. A group is the common prefix of related keys, and wild is the segment of a key that "*" has matched. The
// parser's finish methods run after all lines are read.
//
//	sources.go   Read: files and environment variables become lines; syntax.go, terms.go and advanced.go read the two formats
//	names.go     settings that have another name in Erlang's terms
//	lookup.go    each line goes to its key
//	keys.go      the table of keys, one line a key; auth.go, http.go, ssl.go, … add theirs, in the forms of forms.go
//	restrictions.go, certificates.go, ldap.go and environment.go: what restricts access
//	foreign.go   RabbitMQ's other keys
//	finish.go    checks that involve several keys
//	config.go    the result and its defaults
package config
