package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
)

// ErrJSON: the definition is not JSON. Its text is RabbitMQ's.
var ErrJSON = errors.New("JSON decoding error. Reason: badarg")

// ValidationError reports an invalid policy or parameter. Error returns RabbitMQ's whole text. Text is the part after the "Validation
// failed" heading.
type ValidationError struct{ Text string }

// Error is what rabbitmqctl prints below "Error:".
func (e *ValidationError) Error() string { return "Validation failed\n\n" + e.Text + "\n" }

func validationErrorf(format string, args ...any) error {
	return &ValidationError{Text: fmt.Sprintf(format, args...)}
}

// Parse reads and validates a definition given as JSON. An operator policy may have only the keys that operators may set. The error is
// ErrJSON, or a *ValidationError about the first fault in RabbitMQ's order: the keys of queues and exchanges by name, then mirroring, then
// the locator, then unknown keys. For input on which RabbitMQ crashes (a definition that is not an object, an ha-mode that is not a
// string), Warren has its own text in the same style.
func Parse(text string, operator bool) (Definition, error) {
	v, err := decode(text)
	if err != nil {
		return nil, ErrJSON
	}
	object, ok := v.(map[string]any)
	if !ok {
		return nil, validationErrorf("definition must be a dictionary: %s", formatErlang(v))
	}
	if len(object) == 0 {
		return nil, validationErrorf("no policy provided")
	}
	if dups := duplicateKeys(text); len(dups) > 0 {
		for i, d := range dups {
			dups[i] = erlangBinary(d)
		}
		return nil, validationErrorf("[%s] duplicate keys not allowed", strings.Join(dups, ","))
	}
	ms := make([]decodedEntry, 0, len(object))
	for k, v := range object {
		ms = append(ms, decodedEntry{k, v})
	}
	sort.Slice(ms, func(i, j int) bool { return ms[i].key < ms[j].key })
	if err := validate(ms, operator); err != nil {
		return nil, err
	}
	d := make(Definition, len(ms))
	for i, m := range ms {
		d[i] = Entry{Key: m.key, Value: encodeCompact(m.value)}
	}
	return d, nil
}

// Check validates the other arguments of set_policy, after Parse has validated the definition: the pattern and apply-to.
func Check(pattern string, applyTo ApplyTo) error {
	if _, err := NewMatcher(pattern); err != nil {
		return err
	}
	switch applyTo {
	case ApplyToAll, ApplyToQueues, ApplyToExchanges, ApplyToClassic, ApplyToQuorum, ApplyToStreams:
		return nil
	}
	// RabbitMQ's text has the two spaces, too.
	return validationErrorf("apply-to '%s' unrecognised; should be one of: 'queues', 'classic_queues',  'quorum_queues', 'streams', 'exchanges', "+
		"or 'all'", applyTo)
}

// validate returns the first fault among the keys of a definition, in the order that Parse describes.
func validate(ms []decodedEntry, operator bool) error {
	var unknown []decodedEntry
	var ha []decodedEntry
	locator := decodedEntry{}
	for _, m := range ms {
		s, plain := settings[m.key]
		h, mirroring := haSetting(m.key)
		switch {
		case operator && s.operator == 0 && !h.operator:
			unknown = append(unknown, m)
		case plain:
			if s.valid != nil && !s.valid(m.value) {
				return validationErrorf("%s is not a valid %s", formatErlang(m.value), s.what)
			}
		case mirroring:
			ha = append(ha, m)
		case m.key == "queue-master-locator":
			locator = m
		default:
			unknown = append(unknown, m)
		}
	}
	if err := validateHA(ha); err != nil {
		return err
	}
	if err := validateRetry(ms, operator); err != nil {
		return err
	}
	if err := validateFederation(ms); err != nil {
		return err
	}
	if locator.key != "" && !oneOf("client-local", "min-masters", "random")(locator.value) {
		return validationErrorf("%s invalid queue-master-locator value", formatErlang(locator.value))
	}
	if len(unknown) > 0 {
		return validationErrorf("%s are not recognised policy settings", erlangPairs(unknown))
	}
	return validateGroups(ms)
}

// setting describes one key of queues and exchanges that is not about mirroring.
type setting struct {
	valid    func(any) bool
	what     string // the setting's name in an error text
	operator operatorRule
}

// operatorRule says whether an operator policy may set a key, and which value wins if the user's policy sets it, too. The keys are
// RabbitMQ 3.10's.
type operatorRule uint8

const (
	operatorWins operatorRule = iota + 1
	smallerWins               // a negative number is no limit
	largerWins
)

// settings are the keys of classic queues and exchanges, and those of other queue types that RabbitMQ takes in any policy.
var settings = map[string]setting{
	"alternate-exchange":            {isString, "alternate exchange name", 0},
	"dead-letter-exchange":          {isString, "dead letter exchange name", 0},
	"dead-letter-routing-key":       {isString, "dead letter routing key", 0},
	"dead-letter-strategy":          {oneOf("at-most-once", "at-least-once"), "dead letter strategy", 0},
	"message-ttl":                   {atLeast(0), "message TTL", smallerWins},
	"expires":                       {atLeast(1), "queue expiry", smallerWins},
	"max-length":                    {atLeast(0), "maximum length", smallerWins},
	"max-length-bytes":              {atLeast(0), "maximum length in bytes", smallerWins},
	"max-in-memory-length":          {atLeast(0), "maximum memory in messages", smallerWins},
	"max-in-memory-bytes":           {atLeast(0), "maximum memory in bytes", smallerWins},
	"overflow":                      {oneOf("drop-head", "reject-publish", "reject-publish-dlx"), "overflow value", operatorWins},
	"delivery-limit":                {atLeast(-1), "delivery limit", smallerWins},
	"queue-mode":                    {oneOf("default", "lazy"), "queue-mode value", 0},
	"queue-version":                 {isVersion, "queue-version value", operatorWins},
	"queue-leader-locator":          {oneOf("client-local", "balanced", "random", "least-leaders"), "queue leader locator value", 0},
	"initial-cluster-size":          {atLeast(0), "cluster size", 0},
	"max-age":                       {isMaxAge, "max age", 0},
	"stream-max-segment-size-bytes": {atLeast(0), "segment size", 0},
	"stream-filter-size-bytes":      {atLeast(0), "filter size", 0},
	"target-group-size":             {atLeast(1), "target group size", largerWins},
	ConfirmWhen:                     {oneOf(ConfirmStored, ConfirmStoredOrConsumed), "confirm-when value; use stored or stored-or-consumed", 0},
	KeepRemoved:                     {oneOf(KeepNone, KeepUnconsumed, KeepAll), "keep-removed value; use none, unconsumed or all", operatorWins},
	GroupBy:                         {isGroupBy, "group-by value; " + groupByRemedy, 0},
	GroupMode:                       {oneOf(GroupFair, GroupOrdered), "group-mode value; use fair or ordered", 0},
	"consumer-timeout":              {atLeast(0), "consumer timeout", 0},
	"consumer-disconnected-timeout": {atLeast(0), "consumer disconnected timeout", 0},
	"federation-upstream":           {isString, "federation upstream name", 0},
	"federation-upstream-set":       {isString, "federation upstream set name", 0},
	"federation-upstream-pattern":   {isString, "federation upstream pattern name", 0},

	// validateRetry checks these.
	RetryType:       {operator: operatorWins},
	RetryMin:        {operator: largerWins},
	RetryMax:        {operator: smallerWins},
	RetryMultiplier: {operator: operatorWins},
}

// Knows says whether a policy, or an operator policy, may have a key.
func Knows(key string, operator bool) bool {
	s, plain := settings[key]
	h, mirroring := haSetting(key)
	return !operator && (plain || mirroring || key == "queue-master-locator") || s.operator != 0 || h.operator
}

func isVersion(v any) bool { n, ok := integer(v); return ok && (n == 1 || n == 2) }

// validateHA validates the mirroring keys of a definition. Any such key requires ha-mode.
func validateHA(ms []decodedEntry) error {
	if len(ms) == 0 {
		return nil
	}
	get := func(key string) (any, bool) {
		for _, m := range ms {
			if m.key == key {
				return m.value, true
			}
		}
		return nil, false
	}
	mode, ok := get("ha-mode")
	if !ok {
		return validationErrorf("ha-mode must be specified to specify ha-params, ha-sync-mode or ha-promote-on-shutdown")
	}
	params, given := get("ha-params")
	if err := validateMode(mode, params, given); err != nil {
		return err
	}
	for _, c := range haSettings {
		if v, ok := get(c.key); ok && c.valid != nil && !c.valid(v) {
			return validationErrorf(c.format, c.key, formatErlang(v))
		}
	}
	return nil
}

const numberFormat = "%s takes an integer greater than 0, %s given"

// haKey describes one mirroring key. Operator policies may set some since RabbitMQ 3.11.
type haKey struct {
	key      string
	operator bool
	valid    func(any) bool // nil: validateMode checks it
	format   string         // format of the error text
}

// haSettings are in the order in which RabbitMQ checks the keys; Warren's own come last.
var haSettings = []haKey{
	{"ha-mode", true, nil, ""},
	{"ha-params", true, nil, ""},
	{"ha-sync-mode", true, oneOf("manual", "automatic"), `%s must be "manual" or "automatic", got %s`},
	{"ha-sync-batch-size", false, atLeast(1), numberFormat},
	{"ha-promote-on-shutdown", false, oneOf("always", "when-synced"), `%s must be "always" or "when-synced", got %s`},
	{"ha-promote-on-failure", false, oneOf("always", "when-synced"), `%s must be "always" or "when-synced", got %s`},
	{"ha-sync-strategy", false, oneOf("online", "blocking"), `%s must be "online" or "blocking", got %s`},
	{"ha-min-in-sync", false, atLeast(1), numberFormat},
	{"ha-mirror-timeout", false, atLeast(1), numberFormat},
}

func haSetting(key string) (haKey, bool) {
	i := slices.IndexFunc(haSettings, func(h haKey) bool { return h.key == key })
	if i < 0 {
		return haKey{}, false
	}
	return haSettings[i], true
}

// validateMode checks that ha-params fits ha-mode. given is false if the definition has no ha-params.
func validateMode(mode, params any, given bool) error {
	shown := "none"
	if given {
		shown = formatErlang(params)
	}
	switch mode {
	case "all":
		if given {
			return validationErrorf(`ha-mode="all" does not take parameters`)
		}
	case "exactly":
		if n, ok := integer(params); !ok || n < 1 {
			return validationErrorf(`ha-mode="exactly" takes an integer, %s given`, shown)
		}
	case "nodes":
		list, ok := params.([]any)
		if !ok {
			return validationErrorf(`ha-mode="nodes" takes a list, %s given`, shown)
		}
		if len(list) == 0 {
			return validationErrorf(`ha-mode="nodes" list must be non-empty`)
		}
		var bad []any
		for _, e := range list {
			if !isString(e) {
				bad = append(bad, e)
			}
		}
		if len(bad) > 0 {
			return validationErrorf(`ha-mode="nodes" takes a list of strings, %s was not a string`, formatErlang(bad))
		}
	default:
		return validationErrorf("%s is not a valid ha-mode value", formatErlang(mode))
	}
	return nil
}

func isString(v any) bool { _, ok := v.(string); return ok }

func integer(v any) (int64, bool) {
	n, ok := v.(json.Number)
	if !ok {
		return 0, false
	}
	i, err := n.Int64()
	return i, err == nil
}

func atLeast(low int64) func(any) bool {
	return func(v any) bool { n, ok := integer(v); return ok && n >= low }
}

func oneOf(words ...string) func(any) bool {
	return func(v any) bool {
		for _, w := range words {
			if v == w {
				return true
			}
		}
		return false
	}
}

func isMaxAge(v any) bool {
	text, _ := v.(string)
	_, ok := ParseAge(text)
	return ok
}
