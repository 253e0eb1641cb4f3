package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren/metadata/parameter"
)

// This file converts static shovels, {rabbitmq_shovel, [{shovels, [{NAME, SETTINGS}]}]}, into the runtime parameter of a dynamic shovel,
// and validates them in the same way.

// shovelKeys maps a static shovel's settings to the parameter's keys, by the list that contains the setting. The older form of the
// configuration has all settings but the addresses and declarations at the top level ("").
var shovelKeys = map[string]map[string]string{
	"": {
		"ack_mode": "ack-mode", "reconnect_delay": "reconnect-delay", "queue": "src-queue", "prefetch_count": "src-prefetch-count",
		"delete_after": "src-delete-after", "publish_properties": "dest-publish-properties",
		"add_forward_headers": "dest-add-forward-headers", "add_timestamp_header": "dest-add-timestamp-header",
	},
	"source": {
		"protocol": "src-protocol", "uris": "src-uri", "broker": "src-uri", "brokers": "src-uri", "queue": "src-queue",
		"prefetch_count": "src-prefetch-count", "delete_after": "src-delete-after", "consumer_args": "src-consumer-args",
		"source_address": "src-address",
	},
	"destination": {
		"protocol": "dest-protocol", "uris": "dest-uri", "broker": "dest-uri", "brokers": "dest-uri", "publish_properties": "dest-publish-properties",
		"add_forward_headers": "dest-add-forward-headers", "add_timestamp_header": "dest-add-timestamp-header",
		"target_address": "dest-address", "properties": "dest-properties", "unroutable": "dest-unroutable",
		"application_properties": "dest-application-properties", "message_annotations": "dest-message-annotations",
	},
	"publish_fields": {"exchange": "dest-exchange", "routing_key": "dest-exchange-key"},
}

// shovels converts the settings of the shovel plugin.
func (c *termConverter) shovels(plugin term) {
	for _, setting := range plugin.list {
		name, all, ok := pair(setting)
		if !ok || name != "shovels" {
			c.ignore(setting.line, "rabbitmq_shovel."+name)
			continue
		}
		if all.kind != listTerm {
			c.fail(all.line, &unusableShovel{ignoredError{"shovels"}, errors.New("expected a list in [ ]")})
		}
		seen := map[string]bool{}
		for _, one := range all.list {
			s, err := staticShovel(one)
			if err == nil && seen[s.Name] {
				err = errors.New("another shovel has this name")
			}
			seen[s.Name] = true
			if err != nil {
				c.fail(one.line, &unusableShovel{ignoredError{"shovel '" + clip(s.Name) + "'"}, err})
			} else {
				c.lines = append(c.lines, line{place: place{c.file, one.line}, shovel: &s})
			}
		}
	}
}

// unusableShovel reports an invalid static shovel. It is only a warning, because earlier releases ignored all static shovels, and a node
// that started then must still start.
type unusableShovel struct {
	ignored ignoredError
	cause   error
}

// Error implements error.
func (e *unusableShovel) Error() string {
	return fmt.Sprintf("%s has no effect: %v", e.ignored.what, e.cause)
}

// Unwrap returns the ignoredError, which makes the error a warning.
func (e *unusableShovel) Unwrap() error { return &e.ignored }

// shovelReader gathers one shovel's settings.
type shovelReader struct {
	value        map[string]any
	declarations map[string][]parameter.Declaration // by "source" or "destination"
}

// staticShovel reads one {NAME, SETTINGS}. The result has its name even after an error, so that a warning can name the shovel.
func staticShovel(t term) (s parameter.StaticShovel, err error) {
	name, settings, ok := pair(t)
	s.Name = name
	if !ok {
		return s, errors.New("expected {NAME, [SETTINGS]}")
	}
	r := shovelReader{value: map[string]any{"src-predeclared": true}, declarations: map[string][]parameter.Declaration{}}
	if err := r.read("", settings); err != nil {
		return s, err
	}
	for end, key := range map[string]string{"source": "src", "destination": "dest"} {
		if r.value[key+"-protocol"] != "amqp10" {
			continue
		}
		delete(r.value, key+"-predeclared")
		if len(r.declarations[end]) > 0 {
			return s, errors.New("an end with the protocol amqp10 takes no declarations")
		}
	}
	text, _ := json.Marshal(r.value) // cannot fail: the map holds only JSON values
	value, err := parameter.Check(parameter.ComponentShovel, name, string(text))
	if err == nil {
		s.Shovel, err = parameter.ParseShovel(value)
	}
	s.Source.Declarations, s.Destination.Declarations = r.declarations["source"], r.declarations["destination"]
	return s, err
}

// eachPair calls f for each {NAME, VALUE} of a list. A name alone stands for {NAME, true}.
func eachPair(t term, f func(name string, value term) error) error {
	if t.kind != listTerm {
		return fmt.Errorf("line %d: expected a list in [ ]", t.line)
	}
	for _, part := range t.list {
		name, value, ok := pair(part)
		if part.kind == scalarTerm {
			name, value = part.text, term{kind: scalarTerm, text: "true", line: part.line}
		} else if !ok {
			return fmt.Errorf("line %d: expected {SETTING, VALUE}", part.line)
		}
		if err := f(name, value); err != nil {
			return err
		}
	}
	return nil
}

// read reads a list of settings. within names the list, as in shovelKeys.
func (r *shovelReader) read(within string, t term) error {
	return eachPair(t, func(name string, value term) (err error) {
		key, group := shovelKeys[within][name], strings.TrimSuffix(name, "s")
		switch {
		case within == "" && (group == "source" || group == "destination"):
			return r.read(group, value)
		case name == "publish_fields" && (within == "" || within == "destination"):
			return r.read(name, value)
		case name == "declarations" && (within == "source" || within == "destination"):
			r.declarations[within], err = readDeclarations(value)
		case key == "":
			// the name is not quoted, because it may be a misplaced URI
			err = fmt.Errorf("line %d: Warren's shovels do not have this setting", value.line)
		default:
			r.value[key], err = shovelValue(key, value)
		}
		return err
	})
}

// shovelValue converts a term to the JSON value that the parameter's key takes.
func shovelValue(key string, t term) (any, error) {
	switch key {
	case "src-uri", "dest-uri":
		all := []string{}
		for _, uri := range append(t.list, t) { // t is a list of URIs, or a single URI
			if uri.kind == scalarTerm {
				all = append(all, uri.text)
			}
		}
		return all, nil
	case "src-consumer-args", "headers":
		return readTable(t)
	case "dest-properties", "dest-application-properties", "dest-message-annotations":
		all := map[string]any{}
		return all, eachPair(t, func(name string, v term) (err error) { all[name], err = shovelValue("", v); return err })
	case "dest-publish-properties":
		all := map[string]any{}
		return all, eachPair(t, func(name string, value term) (err error) { all[name], err = shovelValue(name, value); return err })
	}
	if t.kind != scalarTerm {
		return nil, fmt.Errorf("line %d: expected a single value", t.line)
	}
	switch key {
	case "ack-mode":
		return strings.ReplaceAll(t.text, "_", "-"), nil
	case "reconnect-delay", "src-prefetch-count", "src-delete-after", "dest-add-forward-headers", "dest-add-timestamp-header",
		"delivery_mode", "priority", "timestamp":
		return literal(t.text), nil
	}
	return t.text, nil
}

// literal converts a text to a number or a boolean if it is one.
func literal(text string) any {
	if text == "true" || text == "false" {
		return text == "true"
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil && json.Valid([]byte(text)) {
		return json.Number(text)
	}
	return text
}

// readTable reads a list of {NAME, TYPE, VALUE}.
func readTable(t term) (map[string]any, error) {
	all := map[string]any{}
	if t.kind != listTerm {
		return nil, fmt.Errorf("line %d: expected a list in [ ]", t.line)
	}
	for _, field := range t.list {
		if len(field.list) != 3 || field.list[2].kind != scalarTerm {
			return nil, fmt.Errorf("line %d: expected {NAME, TYPE, VALUE} with a text, a number or a truth value", field.line)
		}
		name, kind, value := field.list[0].text, field.list[1].text, field.list[2].text
		all[name] = literal(value)
		if kind == "longstr" || kind == "binary" {
			all[name] = value
		}
	}
	return all, nil
}

// declarationFields are the fields of each method that a shovel may declare with.
var declarationFields = map[string][]string{
	"queue.declare":    {"queue", "passive", "durable", "exclusive", "auto_delete", "arguments"},
	"exchange.declare": {"exchange", "type", "passive", "durable", "auto_delete", "internal", "arguments"},
	"queue.bind":       {"queue", "exchange", "routing_key", "arguments"},
	"exchange.bind":    {"destination", "source", "routing_key", "arguments"},
}

// readDeclarations reads the queues, exchanges and bindings that a shovel declares at one of its ends.
func readDeclarations(t term) (all []parameter.Declaration, err error) {
	err = eachPair(t, func(method string, fields term) error {
		if declarationFields[method] == nil {
			return fmt.Errorf("line %d: a declaration is queue.declare, exchange.declare, queue.bind or exchange.bind", fields.line)
		}
		d := parameter.Declaration{Method: method, Type: "direct"}
		texts := map[string]*string{"queue": &d.Name, "destination": &d.Name, "source": &d.Source, "type": &d.Type, "routing_key": &d.Key}
		texts["exchange"] = &d.Name
		if method == "queue.bind" {
			texts["exchange"] = &d.Source
		}
		flags := map[string]*bool{"passive": &d.Passive, "durable": &d.Durable, "exclusive": &d.Exclusive, "auto_delete": &d.AutoDelete, "internal": &d.Internal}
		if fields.kind == scalarTerm { // the method stands alone
			fields = term{kind: listTerm}
		}
		err := eachPair(fields, func(name string, value term) (err error) {
			switch {
			case !slices.Contains(declarationFields[method], name):
				err = fmt.Errorf("line %d: %s has the fields %s", value.line, method, strings.Join(declarationFields[method], ", "))
			case name == "arguments":
				d.Arguments, err = readTable(value)
			case flags[name] != nil && (value.text == "true" || value.text == "false"):
				*flags[name] = value.text == "true"
			case flags[name] != nil || value.kind != scalarTerm:
				err = fmt.Errorf("line %d: %s of %s has a value of the wrong kind", value.line, name, method)
			default:
				*texts[name] = value.text
			}
			return err
		})
		all = append(all, d)
		return err
	})
	return all, err
}
