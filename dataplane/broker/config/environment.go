package config

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
)

// This file reads the settings that RabbitMQ takes from environment variables: the arguments of its Erlang runtime, the address of the
// default listener, and variables that stand for one key each. Ignoring them could drop a restriction, such as a listener's address, from a
// deployment that moves to Warren.

// ArgumentVariables returns the environment variables that hold arguments of RabbitMQ's Erlang runtime. Those arguments may contain any
// setting.
func ArgumentVariables() []string {
	return []string{"RABBITMQ_SERVER_ERL_ARGS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "RABBITMQ_SERVER_START_ARGS"}
}

// CookieArgument returns the value of -setcookie among the runtime's arguments, and the variable that has it, if any does.
func CookieArgument(getenv func(string) string) (cookie, variable string) {
	for _, variable := range ArgumentVariables() {
		words := splitArguments(getenv(variable))
		if i := slices.Index(words, "-setcookie"); i >= 0 && i+1 < len(words) {
			return strings.Trim(words[i+1], `"'`), variable
		}
	}
	return "", ""
}

func variablePlace(name string) place { return place{file: "environment variable " + name} }

// argumentLines returns the settings among the runtime's arguments, such as "-rabbit loopback_users []". As in RabbitMQ, configuration
// files override them.
func (p *parser) argumentLines(getenv func(string) string) (lines []line) {
	for _, variable := range ArgumentVariables() {
		at := variablePlace(variable)
		words := splitArguments(getenv(variable))
		for len(words) > 0 {
			n := 1
			for n < len(words) && !isFlag(words[n]) {
				n++
			}
			flag, values := strings.TrimPrefix(words[0], "-"), words[1:n]
			words = words[n:]
			switch {
			case flag == "rabbit", pluginGroups[flag] != "":
				lines = append(lines, p.applicationLines(at, flag, values)...)
			case flag == "proto_dist" && strings.Contains(strings.Join(values, " "), "tls"):
				p.restrictions.internodeTLSVariable = variable
			case flag == "setcookie" && len(values) == 1: // see CookieArgument
			case flag == "config", flag == "args_file":
				lines = append(lines, line{place: at, err: fmt.Errorf("-%s is not supported; name the file in RABBITMQ_ADVANCED_CONFIG_FILE", flag)})
			default:
				lines = append(lines, line{place: at, err: &ignoredError{firstWord(strings.TrimPrefix(flag, "+"))}})
			}
		}
	}
	return lines
}

// isFlag reports whether a word is a flag of the runtime. A negative number is not.
func isFlag(word string) bool {
	return len(word) > 1 && (word[0] == '+' || word[0] == '-' && word[1] > '9')
}

// splitArguments cuts at the white space outside brackets.
func splitArguments(text string) []string {
	depth := 0
	return strings.FieldsFunc(text, func(r rune) bool {
		switch r {
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		}
		return depth <= 0 && strings.ContainsRune(" \t\n", r)
	})
}

// applicationLines converts the pairs of names and terms that follow -APPLICATION.
func (p *parser) applicationLines(at place, application string, values []string) (lines []line) {
	for ; len(values) >= 2; values = values[2:] {
		value := strings.ReplaceAll(values[1], `\"`, `"`)
		if inner := strings.Trim(value, `"'`); strings.ContainsAny(inner[:min(len(inner), 1)], "[{<") { // quoted for the shell
			value = inner
		}
		file := File{at.file, fmt.Appendf(nil, "[{%s, [{%s, %s}]}].", application, values[0], value)}
		lines = append(lines, termLines(file, p)...)
	}
	if len(values) > 0 {
		lines = append(lines, line{place: at, err: fmt.Errorf("-%s: expected pairs of a setting and its value", application)})
	}
	return lines
}

// listenerVariables applies the variables that replace the default listener. As in RabbitMQ, listeners in a file override them.
func (p *parser) listenerVariables(getenv func(string) string) {
	host := cmp.Or(getenv("RABBITMQ_NODE_IP_ADDRESS"), getenv("NODE_IP_ADDRESS"))
	port := getenv("RABBITMQ_NODE_PORT")
	if host == "" && port == "" {
		return
	}
	const names = "RABBITMQ_NODE_IP_ADDRESS and RABBITMQ_NODE_PORT"
	p.place = place{file: "environment variables " + names}
	if p.noListeners || len(p.listeners) > 0 {
		p.warn("%s have no effect: listeners.tcp is set", names)
		return
	}
	if host == "auto" {
		host = ""
	}
	l, err := parseListener(net.JoinHostPort(host, cmp.Or(port, "5672")))
	if err != nil {
		p.fail(err)
		return
	}
	p.c.Listeners = []Listener{l}
}

// DistPortVariable sets the inter-node port.
const DistPortVariable = "RABBITMQ_DIST_PORT"

// distPortOffset is what RabbitMQ adds to RABBITMQ_NODE_PORT to get the default of DistPortVariable.
const distPortOffset = 20000

// internodeVariables applies the variables that set the inter-node port. It runs after the peers are known.
func (p *parser) internodeVariables(getenv func(string) string) {
	defer p.clearPlace()
	p.place = variablePlace(DistPortVariable)
	in, text, fixedBy := &p.c.Internode, getenv(DistPortVariable), p.internodePortFixedBy()
	switch {
	case text == "" && fixedBy == "":
		p.deriveInternodePort(getenv("RABBITMQ_NODE_PORT"))
	case text == "", text == strconv.Itoa(int(in.Listen.Port)) && fixedBy != "":
	case fixedBy != "":
		p.warn("%s has no effect: %s", DistPortVariable, fixedBy)
	default:
		in.PortVariable = DistPortVariable
		if err := in.Listen.setPort(text); err != nil {
			p.fail(err)
		}
	}
}

// internodePortFixedBy says why no variable may change the inter-node port, or returns "" if one may. RabbitMQ's nodes ask a name server
// for each other's ports. Warren's nodes dial the port that their configuration gives, which is the default one unless a key says otherwise.
func (p *parser) internodePortFixedBy() string {
	isDefault := func(address string) bool { return strings.HasSuffix(address, ":"+strconv.Itoa(DefaultInternodePort)) }
	listedAtDefault := slices.ContainsFunc(p.c.Peers, func(peer Peer) bool { return peer.Node == p.node && isDefault(peer.Address) })
	switch {
	case p.restrictions.internodeSet:
		return "warren.internode.listen sets the port"
	case isDefault(p.c.Internode.Address):
		return fmt.Sprintf("warren.internode.address tells the other nodes the port %d", DefaultInternodePort)
	case listedAtDefault && len(p.c.Peers) > 1:
		return fmt.Sprintf("the peers look for this node at port %d; give each peer's port in warren.cluster_formation.address", DefaultInternodePort)
	}
	return ""
}

// deriveInternodePort follows RabbitMQ, whose inter-node port depends on the AMQP port so that several nodes can share a host. Other hosts
// look for a node at the default port, so a node that they can name takes the derived port only if the default one is in use.
func (p *parser) deriveInternodePort(amqpPort string) {
	port, err := strconv.ParseUint(amqpPort, 10, 16) // listenerVariables reports an invalid port
	derived := port + distPortOffset
	if err != nil || derived == DefaultInternodePort {
		return
	}
	in := &p.c.Internode
	hasNoDerivedPort := port == 0 || derived > math.MaxUint16
	switch local := strings.HasSuffix(p.node, "@localhost"); {
	case hasNoDerivedPort && local:
		in.Listen.Port, in.Listen.AnyPort = 0, true
	case hasNoDerivedPort:
	case local:
		in.Listen.Port, in.PortVariable = uint16(derived), "RABBITMQ_NODE_PORT"
	default:
		in.SparePort = uint16(derived)
	}
}

// Variable is a setting that an environment variable stands for. Without a Name, it is a default that comes with other variables.
type Variable struct {
	Name string
	Setting
}

// variableLines returns the variables' settings that the other lines do not override. One line of a list overrides the whole list.
func (p *parser) variableLines(variables []Variable, others []line) (lines []line) {
	for _, v := range variables {
		at := place{file: "environment"}
		if v.Name != "" {
			at = variablePlace(v.Name)
		}
		// scope is the prefix of the keys that override the variable: its own key, or its whole list. loopback_users.* is a set, in which a
		// line concerns only one user.
		scope := v.Key + "."
		if k, _, _ := p.find(splitKey(v.Key)); strings.HasSuffix(k.name, ".*") && k.name != "loopback_users.*" {
			scope = strings.TrimSuffix(k.name, "*")
		}
		i := slices.IndexFunc(others, func(l line) bool { return strings.HasPrefix(l.Key+".", scope) })
		switch {
		case i < 0:
			lines = append(lines, line{place: at, Setting: v.Setting, terms: true}) // as in a term, $( is part of the value
		case v.Name != "" && others[i].Value != v.Value:
			p.place = at
			p.warn("%s has no effect: %s sets %s", v.Name, others[i].file, strings.TrimSuffix(scope, "."))
		}
	}
	return lines
}
