// Package definitions reads and writes files of definitions in the form that RabbitMQ 3.x exports and imports: one JSON object
// with a list for each kind of thing.
package definitions

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/files/textfile"
)

// rabbitVersion is the version of RabbitMQ whose files have the form that Write produces.
const rabbitVersion = "3.13.7"

// sections are the lists of a file in the order of an import. Exchanges come before queues, whose arguments may name them.
func sections() []string {
	return []string{
		admin.SectionUsers, admin.SectionVHosts, admin.SectionPermissions, admin.SectionTopicPermissions, admin.SectionParameters,
		admin.SectionGlobals, admin.SectionPolicies, admin.SectionExchanges, admin.SectionQueues, admin.SectionBindings,
	}
}

// SyntaxError means that a file is not JSON. Found is the first unexpected text, if the parser reports a position.
type SyntaxError struct {
	Found string
	Err   error
	Place string // " at line L, column C", in a file of several lines
}

// Error implements error.
func (e *SyntaxError) Error() string {
	return fmt.Sprintf("the definitions are not JSON: %v%s", e.Err, e.Place)
}

// Unwrap returns the parser's error.
func (e *SyntaxError) Unwrap() error { return e.Err }

// ErrNoObject means that a file is JSON, but not an object.
var ErrNoObject = errors.New("the definitions are not a JSON object")

// Parse splits a file into its objects, in the order of an import. Sections that Warren does not know are skipped, as RabbitMQ
// does. Errors: *SyntaxError, ErrNoObject, or one that names the section at fault.
func Parse(text []byte) ([]admin.Definition, error) {
	text = textfile.Decode(text)
	if err := textfile.CheckUTF8(text); err != nil {
		return nil, fmt.Errorf("read the definitions: %w", err)
	}
	file, err := splitSections(text)
	if err != nil {
		return nil, err
	}
	var all []admin.Definition
	for _, section := range sections() {
		all = slices.Grow(all, len(file[section]))
		for _, o := range file[section] {
			all = append(all, admin.Definition{Section: section, JSON: string(o)})
		}
	}
	return all, nil
}

// splitSections returns the entries of each section. A valid file is decoded only once; only a faulty one is parsed again, to explain the fault.
func splitSections(text []byte) (file map[string][]json.RawMessage, _ error) {
	var notList *json.UnmarshalTypeError // a value that is no list, such as rabbit_version; the decoder continues after it
	if err := json.Unmarshal(text, &file); err != nil && (file == nil || !errors.As(err, &notList)) {
		return nil, cmp.Or(checkSyntax(text), ErrNoObject)
	}
	// A section that is named but decoded as nil was either null, which is allowed, or no list. Only its raw text tells which.
	var raw map[string]json.RawMessage
	for _, section := range sections() {
		if entries, named := file[section]; !named || entries != nil {
			continue
		}
		if raw == nil && json.Unmarshal(text, &raw) != nil || string(raw[section]) != "null" {
			return nil, fmt.Errorf("section %q of the definitions is not a list", section)
		}
	}
	return file, nil
}

// checkSyntax returns a *SyntaxError with the first unexpected text and its position, or nil for valid JSON.
func checkSyntax(text []byte) error {
	if json.Valid(text) {
		return nil
	}
	var v any
	fault := &SyntaxError{Err: json.Unmarshal(text, &v)}
	var at *json.SyntaxError
	if errors.As(fault.Err, &at) && at.Offset > 0 && int(at.Offset) <= len(text) {
		rest := string(text[at.Offset-1:])
		if end := strings.IndexAny(rest, " \t\r\n:,{}[]\""); end > 0 {
			rest = rest[:end]
		}
		fault.Found = strings.TrimSpace(rest)
		if bytes.ContainsAny(bytes.TrimSpace(text), "\r\n") {
			fault.Place = " at " + textfile.Position(text, int(at.Offset)-1)
		}
	}
	return fault
}

// Write writes a file of definitions. It calls each, which passes the definitions to add one by one. version is Warren's version.
func Write(w io.Writer, version string, each func(add func(admin.Definition) error) error) error {
	file := map[string]any{"rabbit_version": rabbitVersion, "rabbitmq_version": rabbitVersion, "product_name": "Warren", "product_version": version}
	all := map[string][]json.RawMessage{}
	for _, s := range sections() {
		all[s] = []json.RawMessage{}
	}
	err := each(func(d admin.Definition) error {
		all[d.Section] = append(all[d.Section], json.RawMessage(d.JSON))
		return nil
	})
	if err != nil {
		return err
	}
	for s, objects := range all {
		file[s] = objects
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(file); err != nil {
		return fmt.Errorf("encode the definitions: %w", err)
	}
	if _, err := w.Write(bytes.TrimSuffix(b.Bytes(), []byte("\n"))); err != nil {
		return fmt.Errorf("write the definitions: %w", err)
	}
	return nil
}
