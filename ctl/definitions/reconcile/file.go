package reconcile

import (
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/base/info"
	"warren/metadata/base/bounds"
)

// This file reads a file of definitions more strictly than an import does. What an import overlooks is merely not created, but what
// "warren apply" overlooks is removed from the cluster.

// knownKeys lists the sections of a file, each with the keys that the exports of RabbitMQ 3.8 to 4.x or handwritten files give an entry.
var knownKeys = map[string][]string{
	admin.SectionUsers:            {"name", "password", "password_hash", "hashing_algorithm", "tags", "limits"},
	admin.SectionVHosts:           {"name", "description", "tags", "default_queue_type", "metadata", "limits", "tracing"},
	admin.SectionPermissions:      {"vhost", "user", "configure", "write", "read"},
	admin.SectionTopicPermissions: {"vhost", "user", "exchange", "write", "read"},
	admin.SectionParameters:       {"vhost", "name", "component", "value"},
	admin.SectionGlobals:          {"name", "value"},
	admin.SectionPolicies:         {"vhost", "name", "pattern", "apply-to", "priority", "definition"},
	admin.SectionExchanges:        {"vhost", "name", "type", "durable", "auto_delete", "internal", "arguments"},
	admin.SectionQueues:           {"vhost", "name", "type", "durable", "auto_delete", "arguments", "protected_from_deletion"},
	admin.SectionBindings:         {"vhost", "source", "destination", "destination_type", "routing_key", "arguments"},
}

// File is a file of definitions that has been read for Make.
type File struct {
	entries []entry
	vhosts  []string // the virtual hosts that the file names, sorted
	// unknownSections are the names of the lists that the file has and Warren does not know.
	unknownSections []string
	lines           []admin.ImportLine // the refusals and notes that do not depend on the cluster
}

// entry is one definition of a file. Its object is zero if the entry cannot be read, in which case package check refuses the entry.
type entry struct {
	admin.Definition
	object object
}

// Read parses a file. vhost is the virtual host of the entries that name none, and may be empty. The error never quotes the file's text,
// which may hold passwords.
func Read(text []byte, vhost string) (*File, error) {
	all, err := definitions.Parse(text)
	if err != nil {
		return nil, err
	}
	f := &File{}
	if f.unknownSections, err = unknownSections(textfile.Decode(text)); err != nil {
		return nil, err
	}
	first, vhosts := map[object]string{}, map[string]bool{vhost: true}
	for _, d := range all {
		e := f.readEntry(d, vhost)
		earlier, repeated := first[e.object]
		switch {
		case !repeated || e.object == (object{}):
			first[e.object], vhosts[e.object.vhost] = e.JSON, true
			f.entries = append(f.entries, e)
		case e.object.kind != kindBinding && canonical(earlier) != canonical(e.JSON):
			f.lines = append(f.lines, refusal(e.object, "the file defines it twice, in different ways", "remove one of the two entries"))
		}
	}
	delete(vhosts, "")
	f.vhosts = slices.Sorted(maps.Keys(vhosts))
	return f, nil
}

// unknownSections returns the names of the lists of objects that are no section of a file of definitions. It fails if any JSON object has a
// key twice, as it may after a merge of two branches, because a parser would silently drop the first value.
func unknownSections(text []byte) (names []string, _ error) {
	decoder := jsontext.NewDecoder(strings.NewReader(string(text)))
	for {
		token, err := decoder.ReadToken()
		syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
		switch {
		case errors.Is(err, io.EOF):
			return slices.Compact(names), nil
		case isSyntax && errors.Is(err, jsontext.ErrDuplicateName):
			return nil, fmt.Errorf("the definitions have the key %q twice in one object, at %s; merge the two",
				bounds.Clip(syntax.JSONPointer.LastToken(), bounds.MaxShortName), textfile.Position(text, int(syntax.ByteOffset)))
		case isSyntax:
			return nil, fmt.Errorf("the definitions have invalid JSON at %s", textfile.Position(text, int(syntax.ByteOffset)))
		case err != nil:
			return nil, fmt.Errorf("read the definitions: %w", err)
		}
		const entryDepth = 3 // the file, a section and an entry
		if token.Kind() != '{' || decoder.StackDepth() != entryDepth {
			continue
		}
		container, _ := decoder.StackIndex(entryDepth - 1)
		if section := decoder.StackPointer().Parent().LastToken(); container == '[' && knownKeys[section] == nil {
			names = append(names, section)
		}
	}
}

// readEntry identifies the object of an entry, and notes the entry's unknown keys.
func (f *File) readEntry(d admin.Definition, defaultVHost string) entry {
	var keys map[string]json.RawMessage
	if bounds.CheckJSON("the entry", d.JSON) != nil || json.Unmarshal([]byte(d.JSON), &keys) != nil || keys == nil {
		return entry{Definition: d}
	}
	e := entry{d, identify(d, defaultVHost)}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if e.object != (object{}) && !slices.Contains(knownKeys[d.Section], strings.ToLower(key)) { // Go's decoder ignores the case of keys
			f.lines = append(f.lines, note(e.object.String(), fmt.Sprintf("its key '%s' has no effect", key),
				"the keys are "+strings.Join(knownKeys[d.Section], ", ")))
		}
	}
	return e
}

// identify returns the object that an entry defines, or zero if the entry does not say that.
func identify(d admin.Definition, defaultVHost string) object {
	names := struct{ VHost, Name, Component, User, Exchange string }{VHost: defaultVHost}
	if json.Unmarshal([]byte(d.JSON), &names) != nil {
		return object{}
	}
	o := object{vhost: names.VHost, name: names.Name}
	switch d.Section {
	case admin.SectionUsers:
		return object{kind: kindUser, name: names.Name}
	case admin.SectionGlobals:
		return object{kind: kindGlobal, name: names.Name}
	case admin.SectionVHosts:
		o.kind, o.vhost = kindVHost, names.Name
	case admin.SectionPermissions:
		o.kind, o.name = kindPermission, names.User
	case admin.SectionTopicPermissions:
		o.kind, o.name, o.target = kindTopicPermission, names.User, names.Exchange
	case admin.SectionParameters:
		o = parameterObject(names.VHost, names.Component, names.Name)
	case admin.SectionPolicies:
		o.kind = kindPolicy
	case admin.SectionExchanges:
		o.kind = kindExchange
	case admin.SectionQueues:
		o.kind = kindQueue
	case admin.SectionBindings:
		b := info.Binding{VHost: defaultVHost}
		if json.Unmarshal([]byte(d.JSON), &b) != nil {
			return object{}
		}
		o = bindingObject(b)
	}
	if o.vhost == "" {
		return object{}
	}
	return o
}

func parameterObject(vhost, component, name string) object {
	switch component {
	case check.ComponentLimits:
		return object{vhost: vhost, kind: kindLimits}
	case check.ComponentOperator:
		return object{vhost: vhost, kind: kindOperatorPolicy, name: name}
	case kindUser, kindQueue, kindExchange, kindBinding: // no such component exists, and the entry must not be taken for such an object
		return object{}
	}
	return object{vhost: vhost, kind: component, name: name}
}

// canonical returns JSON text without white space and with sorted keys. Numbers stay as they are written.
func canonical(text string) string {
	value := jsontext.Value(text)
	if value.Format(jsontext.ReorderRawObjects(true)) != nil {
		return text
	}
	return string(value)
}

// jsonText returns a value as compact JSON.
func jsonText(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Sprint(value)
	}
	return canonical(string(text)) // this also undoes the escapes for HTML
}

func refusal(o object, reason, remedy string) admin.ImportLine {
	return admin.ImportLine{Outcome: admin.ImportRefused, Subject: o.String(), Reason: reason, Remedy: remedy}
}

func note(subject, reason, remedy string) admin.ImportLine {
	return admin.ImportLine{Outcome: admin.ImportIgnored, Subject: subject, Reason: reason, Remedy: remedy}
}
