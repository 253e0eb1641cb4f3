package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/files/textfile"
)

// Sources is all that a node's configuration is read from.
type Sources struct {
	// Files are read in order. A later file overrides an earlier one.
	Files []File
	// Getenv looks up $(NAME), and the environment variables that override all files (see variables). If it is nil, there are none.
	Getenv func(string) string
	// Variables are settings that any file overrides.
	Variables []Variable
	// Open reads the files that an include line names; nil: such lines are refused.
	Open func(pattern string) ([]File, error)
	// Node is the name of the node. Peers that are found by numbered names are derived from it.
	Node string
	// WithoutMetricsPlugin is set if rabbitmq_prometheus is not among the enabled plugins. The metrics are then served only on the loopback
	// interface, unless a key of the group prometheus is given.
	WithoutMetricsPlugin bool
	// Private changes the defaults to those of a node for tests: each listener takes a free port on the loopback interface, and definitions
	// without a user get the default user, with its permissions in each virtual host.
	Private bool
}

// variables returns the environment variables that override the files, as in RabbitMQ. Each Value is the name of the variable for its Key.
func variables() []Setting {
	return []Setting{
		{"default_user", "RABBITMQ_DEFAULT_USER"},
		{"default_pass", "RABBITMQ_DEFAULT_PASS"},
		{"default_vhost", "RABBITMQ_DEFAULT_VHOST"},
		{"product.name", "RABBITMQ_PRODUCT_NAME"},
		{"product.version", "RABBITMQ_PRODUCT_VERSION"},
		{"motd_file", "RABBITMQ_MOTD_FILE"},
	}
}

// Limits of substitution, which protect the node against values that refer to each other.
const (
	maxSubstitutions = 100
	maxValue         = 64 << 10 // bytes
)

// Parse reads one file on its own: no environment variables. See Read.
func Parse(file string, content []byte) (*Config, []Warning, error) {
	return Read(Sources{Files: []File{{file, content}}})
}

// Load is Parse of the file of that name; a file that cannot be read is an error that names it.
func Load(file string) (*Config, []Warning, error) {
	content, err := textfile.Read(file)
	if err != nil {
		return nil, nil, fmt.Errorf("read configuration: %w", err)
	}
	return Read(Sources{Files: []File{{file, content}}, Open: OpenFiles})
}

// Read returns either a Config with its warnings, or an error that joins one *Error for every fault, in the order of the files and lines.
// It is pure apart from Getenv, and safe to call at any time.
func Read(from Sources) (*Config, []Warning, error) {
	p := &parser{c: Default(), table: keys(), plainPortGiven: map[*HTTP]bool{}, node: from.Node, open: from.Open}
	if from.Private {
		p.c.makePrivate()
	}
	if from.Getenv == nil {
		from.Getenv = func(string) string { return "" }
	}
	// All sources become one list of lines, in which a later line overrides an earlier one: the Variables, the settings among the Erlang
	// runtime's arguments, and then the files.
	lines := p.argumentLines(from.Getenv)
	var names []string
	for _, f := range from.Files {
		if len(f.Content) > MaxText {
			return nil, nil, &Error{File: f.Name, Err: fmt.Errorf("the file has %d bytes; the limit is %d", len(f.Content), MaxText)}
		}
		names = append(names, f.Name)
		lines = append(lines, parseLines(f, p)...)
	}
	lines = withOlderListener(dropReplaced(lines))
	lines = append(p.variableLines(from.Variables, lines), lines...)
	p.files = strings.Join(names, ", ")
	values := substitution{getenv: from.Getenv, set: map[string]string{}}
	for _, l := range lines {
		values.set[l.Key] = l.Value
	}
	for _, l := range lines {
		p.place = l.place
		if l.err == nil && !l.terms { // $(NAME) is not expanded in a file of Erlang terms
			l.Value, l.err = values.expand(l.Value)
		}
		var ignored *ignoredError
		switch {
		case errors.As(l.err, &ignored):
			p.warn("%v", l.err)
		case l.err != nil:
			p.fail(l.err)
		case l.shovel != nil:
			p.c.Shovels = append(p.c.Shovels, *l.shovel)
		case l.terms && !p.isKnownKey(l.Key):
			p.warn("%v", &ignoredError{l.Key})
		case l.quoted: // the quotes stay part of the value, with a warning
			p.applyQuoted(l.Setting)
		default:
			p.apply(l.Setting)
		}
	}
	for _, v := range variables() {
		if value := from.Getenv(v.Value); value != "" {
			p.place = place{file: "environment variable " + v.Value}
			p.apply(Setting{v.Key, value})
		}
	}
	p.listenerVariables(from.Getenv)
	if from.WithoutMetricsPlugin && !from.Private && !slices.ContainsFunc(lines, func(l line) bool { return strings.HasPrefix(l.Key, "prometheus.") }) {
		p.c.Prometheus.TCP.Host, p.c.Prometheus.Unrequested = "127.0.0.1", true
	}
	p.finish()
	p.internodeVariables(from.Getenv)
	if len(p.errs) > 0 {
		return nil, nil, errors.Join(p.errs...)
	}
	return p.c, p.warnings, nil
}

// dropReplaced removes the entries of lists that a later line replaces as a whole.
func dropReplaced(lines []line) (kept []line) {
	for _, l := range lines {
		if l.replaces == "" {
			kept = append(kept, l)
			continue
		}
		kept = slices.DeleteFunc(kept, func(old line) bool { return strings.HasPrefix(old.Key+".", l.replaces+".") })
	}
	return kept
}

// parseLines converts a file of either format to lines, including those of the files that it includes.
func parseLines(f File, p *parser) (lines []line) {
	f.Content = textfile.Decode(f.Content)
	if isTerms(f.Content) {
		return termLines(f, p)
	}
	n := 0
	for text := range textfile.Lines(string(f.Content)) {
		n++
		if strings.Contains(text, "\x00") { // the other lines would only repeat this fault
			return append(lines, line{place: place{f.Name, n}, err: textfile.ErrNUL})
		}
		if pattern, ok := includePattern(text); ok {
			lines = append(lines, p.include(place{f.Name, n}, pattern)...)
			continue
		}
		s, ok, err := parseLine(text)
		if ok || err != nil {
			lines = append(lines, line{place: place{f.Name, n}, Setting: s, err: err, quoted: hasOtherQuotes(text)})
		}
	}
	return lines
}

// substitution replaces $(NAME) in values, as RabbitMQ's reader does: by the value of the key with that name or, if no file sets it,
// by the environment variable.
type substitution struct {
	set    map[string]string
	getenv func(string) string
}

// expand returns value with all references replaced. It fails if a name is undefined, if values refer to each other, or if the result is
// too long.
func (s substitution) expand(value string) (string, error) {
	var within []string // the names being expanded; ends says where each ends, counted from the back
	var ends []int
	for range maxSubstitutions {
		before, rest, found := strings.Cut(value, "$(")
		name, after, closed := strings.Cut(rest, ")")
		if !found || !closed {
			return value, nil
		}
		// A name's expansion is complete once the next reference lies beyond the text that replaced the name.
		for len(ends) > 0 && len(rest) <= ends[len(ends)-1] {
			within, ends = within[:len(within)-1], ends[:len(ends)-1]
		}
		name = strings.TrimSpace(name)
		if slices.Contains(within, name) {
			return "", fmt.Errorf("$(%s) refers to itself", clip(name))
		}
		with, ok := s.set[name]
		if !ok {
			with = s.getenv(name)
		}
		if !ok && with == "" {
			return "", fmt.Errorf("$(%s): neither a key of the configuration nor an environment variable has that name", clip(name))
		}
		within, ends = append(within, name), append(ends, len(after))
		value = before + with + after
		if len(value) > maxValue {
			return "", fmt.Errorf("$(%s) makes the value longer than %d bytes", clip(name), maxValue)
		}
	}
	return "", fmt.Errorf("more than %d references $(…) in one value", maxSubstitutions)
}
