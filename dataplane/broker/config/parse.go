package config

import (
	"fmt"
	"slices"
	"sort"
	"strconv"
)

// Error is one fault in a configuration file. Line is 0 if the fault involves several lines.
type Error struct {
	File string
	Line int
	Err  error
}

// Error implements error: FILE:LINE: what is wrong.
func (e *Error) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %v", e.File, e.Err)
	}
	return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err)
}

// Unwrap returns the fault without its place.
func (e *Error) Unwrap() error { return e.Err }

// parser collects the settings of all lines. finish then combines them into the Config.
type parser struct {
	c        *Config
	place           // the position of the setting that is being read
	files    string // the names of all files, for faults that involve several lines
	table    []key
	node     string // the name of the node being configured; may be empty
	warnings []Warning
	errs     []error

	open          func(pattern string) ([]File, error)
	includeStack  []string // the files whose include lines are being followed
	includedCount int

	// The fields from here on collect what several keys contribute, until finish combines them.
	numberedPeers      *place // the line that asks for peer discovery by numbered names
	sizeHint           int
	timingGiven        Timing // zero where no key has set it
	noListeners        bool   // listeners.tcp is none
	noLogFile          bool
	tagsSet            bool // a file has replaced the default user's tags
	guestListed        bool // loopback_users says from where guest may log in
	noSSL              bool // listeners.ssl is none
	fetchesDefinitions bool // definitions.import_backend is https
	listeners          []entry[Listener]

	sslListeners     []entry[Listener]
	origins          []entry[string]      // management.cors.allow_origins
	plainPortGiven   map[*HTTP]bool       // the HTTP interfaces whose port without TLS was given
	offers           map[string]*tlsOffer // by group of keys
	mechanisms       []entry[string]
	backends         []entry[AuthBackend]
	cachedBackend    AuthBackend
	algorithms       []entry[string]
	usernameClaims   []entry[string]
	aliases          []entry[alias]
	oauth2           oauth2Servers
	scopePrefixGiven bool
	ldapServers      []entry[string]
	peers            []entry[string]
	addresses        []entry[string] // warren.cluster_formation.address
	furtherVHosts    []entry[string] // warren.default_vhosts
	certificates     certificateState
	restrictions     restrictionState
	stomp            servingState
	mqtt             mqttState
}

// entry is one value of a numbered list.
type entry[T any] struct {
	name string
	place
	value T
}

func (p *parser) fail(err error) {
	p.errs = append(p.errs, &Error{File: p.file, Line: p.line, Err: err})
}

// clearPlace resets the current position, for faults that involve several lines.
func (p *parser) clearPlace() { p.place = place{file: p.files} }

func (p *parser) warn(format string, args ...any) {
	p.warnings = append(p.warnings, Warning{File: p.file, Line: p.line, Text: fmt.Sprintf(format, args...)})
}

// add puts an entry into a list whose entries are named by the last segment of the key; a repeated name replaces the entry. MaxPeer limits
// the length of every such list, not only that of the peers.
func add[T any](list *[]entry[T], e entry[T]) error {
	for i := range *list {
		if (*list)[i].name == e.name {
			(*list)[i] = e
			return nil
		}
	}
	if len(*list) == MaxPeer {
		return fmt.Errorf("more than %d entries", MaxPeer)
	}
	*list = append(*list, e)
	return nil
}

// sortEntries orders by number where the names are numbers, others after them by name.
func sortEntries[T any](list []entry[T]) {
	rank := func(name string) (int, string) {
		if n, err := strconv.Atoi(name); err == nil {
			return n, ""
		}
		return int(^uint(0) >> 1), name
	}
	sort.SliceStable(list, func(i, j int) bool {
		ni, si := rank(list[i].name)
		nj, sj := rank(list[j].name)
		if ni != nj {
			return ni < nj
		}
		return si < sj
	})
}

// alias is one numbered entry of auth_oauth2.scope_aliases.
type alias struct{ name, scopes string }

// tlsOffer holds the TLS versions and ciphers that one group of keys names.
type tlsOffer struct {
	versions, ciphers []entry[uint16]
	unknownCipher     bool
	namesSSL3         bool
}

// key is one entry in the table of keys. set applies a value from a file, and show lists the current value for Settings. A name may have
// one segment "*", whose text is passed to set as wild.
type key struct {
	name string
	set  func(p *parser, wild, value string) error
	show func(s *settings, c *Config) // nil: the value is shown by another key, or has no effect
}

type settings []Setting

func (s *settings) add(key, value string) { *s = append(*s, Setting{key, value}) }

// change sets a part of the entry with that name, which it adds if there is none.
func change[T any](list *[]entry[T], name string, at place, set func(*T) error) error {
	e := entry[T]{name: name, place: at}
	if i := slices.IndexFunc(*list, func(e entry[T]) bool { return e.name == name }); i >= 0 {
		e = (*list)[i]
	}
	if err := set(&e.value); err != nil {
		return err
	}
	return add(list, e)
}

// inOrder returns the values of a list, sorted as by sortEntries.
func inOrder[T any](list []entry[T]) (values []T) {
	sortEntries(list)
	for _, e := range list {
		values = append(values, e.value)
	}
	return values
}
