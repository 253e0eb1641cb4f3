package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file converts settings in Erlang's terms to the keys of rabbitmq.conf, so that one parser validates both formats and a RabbitMQ
// installation can keep its advanced.config. For example, [{rabbit, [{tcp_listeners, [5672]}]}] becomes "listeners.tcp.1 = 5672".

// termLines converts a file of Erlang terms, such as advanced.config, to the equivalent lines of rabbitmq.conf.
func termLines(f File, p *parser) []line {
	all, at, err := readTerms(f.Content)
	if err != nil {
		return []line{{place: place{f.Name, at}, err: err}}
	}
	c := termConverter{file: f.Name, keys: p}
	if all.kind != listTerm {
		c.fail(all.line, errors.New("expected a comma instead of '|' between the applications"))
	}
	for _, application := range all.list {
		name, value, ok := pair(application)
		switch {
		case !ok || value.kind != listTerm:
			c.fail(application.line, fmt.Errorf("expected {APPLICATION, [SETTINGS]}"))
		case name == "rabbit":
			for _, setting := range value.list {
				c.rabbit(setting)
			}
		case name == "rabbitmq_shovel":
			c.shovels(value)
		case pluginGroups[name] != "":
			c.plugin(pluginGroups[name], value)
		default:
			c.ignore(application.line, name)
		}
	}
	return c.lines
}

// pair takes a tuple of a name and a value apart.
func pair(t term) (name string, value term, ok bool) {
	if t.kind != tupleTerm || len(t.list) != 2 || t.list[0].kind != scalarTerm {
		return "", t, false
	}
	return t.list[0].text, t.list[1], true
}

// isEmptyString reports whether the term is "", which in Erlang is another way to write [].
func (t term) isEmptyString() bool { return t.quoted && t.text == "" }

// termConverter collects the lines of rabbitmq.conf that the terms of one file stand for.
type termConverter struct {
	file  string
	keys  *parser
	lines []line
}

func (c *termConverter) fail(at int, err error) {
	c.lines = append(c.lines, line{place: place{c.file, at}, err: err})
}

func (c *termConverter) add(key string, t term, value string) {
	c.lines = append(c.lines, line{place: place{c.file, t.line}, Setting: Setting{key, value}, terms: true})
}

// replace adds a line that discards the entries which earlier lines have put into a list.
func (c *termConverter) replace(list string) {
	c.lines = append(c.lines, line{replaces: list})
}

// ignore records a setting that has no effect, which gives a warning.
func (c *termConverter) ignore(at int, what string) {
	c.fail(at, &ignoredError{what})
}

// ignoredError marks a setting that is ignored with a warning. In rabbitmq.conf an unknown key is an error, since it is most often
// misspelt, but a file of Erlang terms may set anything in any part of RabbitMQ.
type ignoredError struct{ what string }

// Error implements error.
func (e *ignoredError) Error() string { return clip(e.what) + " has no effect: " + notThere }

// rabbit converts one setting of RabbitMQ itself. Most have the same name in rabbitmq.conf.
func (c *termConverter) rabbit(t term) {
	name, value, ok := pair(t)
	if !ok {
		c.fail(t.line, fmt.Errorf("expected {SETTING, VALUE}"))
		return
	}
	lists := []string{"tcp_listeners", "ssl_listeners", "auth_backends", "loopback_users", "default_user_tags", "default_permissions"}
	if slices.Contains(lists, name) && value.kind != listTerm && !value.isEmptyString() {
		c.fail(t.line, fmt.Errorf("%s: expected a list in [ ]", name))
		return
	}
	switch name {
	case "tcp_listeners", "ssl_listeners":
		c.listeners("listeners."+strings.TrimSuffix(name, "_listeners"), value)
	case "vm_memory_high_watermark", "disk_free_limit":
		c.limit(name, value)
	case "auth_backends":
		c.replace(name)
		for i, part := range value.list {
			c.backend(name+"."+strconv.Itoa(i+1), part)
		}
	case "loopback_users":
		c.add(name, value, "none") // clears the list, including the default
		c.names(name, value)
	case "default_user_tags":
		c.replace(name)
		c.add(name+".administrator", value, "false") // the default tag applies only if the list names it
		c.names(name, value)
	case "default_permissions":
		if len(value.list) != 3 {
			c.fail(t.line, fmt.Errorf("%s: expected three patterns: configure, write and read", name))
			return
		}
		for i, act := range []string{"configure", "write", "read"} {
			c.add(name+"."+act, value.list[i], value.list[i].text)
		}
	case "cluster_nodes":
		nodes := value
		if value.kind == tupleTerm && len(value.list) > 0 { // with the kind of node, disc or ram
			nodes = value.list[0]
		}
		c.replace("cluster_formation.classic_config.nodes")
		c.convertNested("cluster_formation.classic_config.nodes", nodes)
	default:
		c.convertNested(name, value)
	}
}

// plugin converts the settings of a plugin whose function is built in.
func (c *termConverter) plugin(group string, t term) {
	for _, setting := range t.list {
		if name, value, ok := pair(setting); ok && (group == "stomp" || group == "mqtt") {
			c.convertServing(group, name, value)
		} else if ok {
			c.convertNested(group+"."+escape(name), value)
		} else {
			c.fail(setting.line, fmt.Errorf("expected {SETTING, VALUE}"))
		}
	}
}

// convertNested converts nested settings to dotted keys, and the elements of a list to numbered keys.
func (c *termConverter) convertNested(key string, t term) {
	key = cmp.Or(confNames[key], key)
	if c.convertSpecial(key, t) || c.convertAccess(key, t) || c.convertDefaults(key, t) || c.convertCiphers(key, t) {
		return
	}
	// In Erlang, a list of character codes is a string. Such a list is read as text where the key takes a single value.
	if t.kind == listTerm && t.text != "" && c.takesText(key) {
		t = term{line: t.line, kind: scalarTerm, text: t.text}
	}
	if err := c.checkShape(key, t); err != nil {
		c.fail(t.line, fmt.Errorf("%s: %w", clip(key), err))
		return
	}
	if len(t.list) > 0 && c.isList(key) {
		c.replace(key)
	}
	if t.kind == scalarTerm {
		c.add(key, t, t.text)
		return
	}
	if t.kind != listTerm {
		c.ignore(t.line, key)
		return
	}
	for i, part := range t.list {
		if name, value, ok := pair(part); ok {
			c.convertNested(key+"."+escape(name), value)
		} else {
			c.convertNested(key+"."+strconv.Itoa(i+1), part)
		}
	}
}

// convertSpecial converts a value that has a shape of its own, and reports whether t is one.
func (c *termConverter) convertSpecial(key string, t term) bool {
	first, second, isPair := pair(t)
	empty := t.kind == listTerm && len(t.list) == 0
	switch {
	case key == "auth_cache.cached_backend":
		c.backend(key, t)
	case strings.HasSuffix(key, "tcp_listen_options.linger") && isPair:
		c.add(key+".on", t, first)
		c.add(key+".timeout", t, second.text)
	case key == "log.syslog.protocol" && t.kind == tupleTerm && len(t.list) >= 2: // options of TLS may follow
		c.add(key, t, t.list[0].text)
		c.add("log.syslog.transport", t, t.list[1].text)
	case key == "default_consumer_prefetch" && isPair:
		c.add("warren.default_prefetch.global", t, first)
		c.add("warren.default_prefetch.count", t, second.text)
	// RabbitMQ starts with these invalid values, so they only give a warning.
	case key == "default_consumer_prefetch", key == "quorum_queue.initial_cluster_size" && !isGroupSize(t.text):
		c.ignore(t.line, key)
	case strings.HasSuffix(key, ".formatter") && formatters[first] != "":
		c.add(key, t, formatters[first])
	case strings.HasSuffix(key, ".ip") && namedAddresses[t.text] != "":
		c.add(key, t, namedAddresses[t.text])
	case (strings.HasSuffix(key, ".ip") || key == "log.syslog.host") && hostOf(t) != "":
		c.add(key, t, hostOf(t))
	case (key == "web_stomp.tcp" || key == "web_mqtt.tcp") && empty:
		c.add(key+".listener", t, "none")
	case key == "management.cors.allow_origins" && empty:
		c.replace(key)
	case strings.HasSuffix(key, "load_definitions") && t.text == "none" && !t.quoted: // RabbitMQ's default
		c.replace(key)
	case key == "default_pass" && empty: // Erlang's other way to write ""
		c.add(key, t, "")
	// These maps are safe to ignore: without their keys and aliases, tokens allow less, never more.
	case t.kind == mapTerm && (key == "auth_oauth2.signing_keys" || key == "auth_oauth2.scope_aliases"):
		c.ignore(t.line, key)
	default:
		return false
	}
	return true
}

// backend converts BACKEND or {AUTHN, AUTHZ}.
func (c *termConverter) backend(key string, t term) {
	if authn, authz, ok := pair(t); ok {
		c.add(key+".authn", t, authn)
		c.add(key+".authz", t, authz.text)
	} else {
		c.add(key, t, t.text)
	}
}

// namedAddresses are the atoms that Erlang takes for the address of a socket.
var namedAddresses = map[string]string{"any": "0.0.0.0", "loopback": "127.0.0.1"}

// hostOf reads "HOST", {127, 0, 0, 1}, or the eight numbers of an IPv6 address; anything else is "".
func hostOf(t term) string {
	if t.kind == tupleTerm && len(t.list) == 8 {
		return ipv6Of(t)
	}
	if l := t.list; t.kind == tupleTerm && len(l) == 4 {
		return l[0].text + "." + l[1].text + "." + l[2].text + "." + l[3].text
	}
	return t.text
}

// takesText reports whether a key has one value, and no keys below it.
func (c *termConverter) takesText(name string) bool {
	_, _, own := c.keys.find(splitKey(name))
	return own && !c.isList(name)
}

func (c *termConverter) isList(name string) bool {
	return slices.ContainsFunc(c.keys.table, func(k key) bool { return k.name == name+".*" })
}

// checkShape refuses a value of a shape that convertNested cannot convert, such as a tuple where a single value belongs, if its key
// matters. Ignoring the value would leave the key's default in force, which may allow more than the file does.
func (c *termConverter) checkShape(name string, t term) error {
	// own says that Warren knows the key itself, and group that Warren knows keys below it. theirs describes a key that only RabbitMQ has.
	_, _, own := c.keys.find(splitKey(name))
	theirs, _ := findForeign(foreignKeys(), splitKey(name))
	if inner, _ := findForeign(foreignKeys(), splitKey(name+".*")); t.kind == mapTerm && inner.harmless != nil { // a map stands for the keys within it
		theirs = inner
	}
	group := slices.ContainsFunc(c.keys.table, func(k key) bool { return strings.HasPrefix(k.name, name+".") })
	tag, _, _ := pair(t)
	switch {
	case !own && t.kind != listTerm && c.isList(name):
		return errors.New("expected a list in [ ]")
	// convertNested can convert a scalar, and any list but a non-empty one for a key that takes a single value.
	case t.kind == scalarTerm, t.kind == listTerm && (!own || group || len(t.list) == 0):
		return nil
	case strings.HasPrefix(name, "log."), name == "cluster_partition_handling": // their tuples are safe to ignore
		return nil
	case own && tag == "encrypted":
		return unusable(name, errEncrypted)
	// harmless lists the values with which a key of RabbitMQ may be ignored: nil means all values, and an empty list none.
	case !own && theirs.harmless != nil && len(theirs.harmless) == 0:
		return unusable(name, fmt.Errorf("not supported: %s; remove the setting", theirs.why))
	case own || theirs.harmless != nil:
		return errors.New("expected a single value, such as a number or a quoted string")
	}
	return nil
}

// listeners converts a list of ports and {ADDRESS, PORT} pairs to numbered keys. The list replaces all earlier listeners of the group.
func (c *termConverter) listeners(key string, t term) {
	c.replace(key)
	if len(t.list) == 0 {
		c.add(key, t, "none")
	}
	for i, l := range t.list {
		address := l.text
		if n := len(l.list); l.kind == tupleTerm && (n == 2 || n == 3) && hostOf(l.list[0]) != "" { // the third is the address family
			address = strings.TrimPrefix("["+hostOf(l.list[0])+"]:"+l.list[1].text, "[auto]:")
		}
		if address == "" {
			c.fail(l.line, fmt.Errorf(`%s: expected PORT or {"ADDRESS", PORT}`, key))
			continue
		}
		c.add(key+"."+strconv.Itoa(i+1), l, address)
	}
}

// limit converts a limit of memory or disk space to its .relative or .absolute key. A bare number is relative if it is the memory watermark
// or has a decimal point.
func (c *termConverter) limit(key string, t term) {
	kind, value, ok := pair(t)
	switch {
	case !ok && (key == "vm_memory_high_watermark" || strings.Contains(t.text, ".")):
		c.add(key+".relative", t, t.text)
	case !ok:
		c.add(key+".absolute", t, t.text)
	default:
		c.add(key+"."+strings.TrimPrefix(kind, "mem_"), value, value.text)
	}
}

// names converts a set of names.
func (c *termConverter) names(key string, t term) {
	for _, name := range t.list {
		if name.kind != scalarTerm {
			c.fail(name.line, fmt.Errorf("%s: expected a name", key))
			continue
		}
		c.add(key+"."+escape(name.text), name, "true")
	}
}
