// Package selection lets an operator select messages of a queue, and say what is to be done with them (see package messageadmin). It has the
// conditions, the search through one copy of the queue, and the requests that carry both.
package selection

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/message/property"
	"warren/dataplane/queue/ages"
	"warren/metadata/base/clock"
)

// Limits of a Selection.
const (
	MaxIDs      = 10_000
	mostHeaders = 32
	longestText = 4096
)

// ID identifies one message for ever. A queue's number is never reused, and a position (Seq) only in another epoch. Operators see the
// queue's number with the cluster's ClusterTag added.
type ID struct {
	Queue uint64 `msgpack:"q"`
	Epoch uint64 `msgpack:"e"`
	Seq   uint64 `msgpack:"s"`
}

// String implements fmt.Stringer.
func (id ID) String() string { return fmt.Sprintf("%d-%d-%d", id.Queue, id.Epoch, id.Seq) }

// leastMark is the lowest ClusterTag. It is far above the numbers of a young cluster's queues.
const leastMark = 1_000_000_000

// ClusterTag returns a number derived from the cluster's ID. It distinguishes this cluster's message ids from those of another cluster, whose
// queues have the same numbers.
func ClusterTag(clusterID string) uint64 {
	sum := sha256.Sum256([]byte(clusterID))
	return leastMark + binary.BigEndian.Uint64(sum[:])%(8*leastMark)
}

// HasClusterTag reports whether the id includes a ClusterTag. Ids from releases before 0.6 do not.
func (id ID) HasClusterTag() bool { return id.Queue >= leastMark }

// ParseID reads what String has written.
func ParseID(text string) (id ID, _ error) {
	if _, err := fmt.Sscanf(text, "%d-%d-%d", &id.Queue, &id.Epoch, &id.Seq); err != nil || id.String() != text {
		return id, fmt.Errorf("%.80q is not the id of a message; the list of messages has ids such as 4081532957-1-4711", text)
	}
	return id, nil
}

// Selection has conditions, all of which must hold. One that is nil or zero holds for every message.
type Selection struct {
	IDs           []ID              `msgpack:"ids,omitempty"` // the message has one of these IDs
	MessageID     *string           `msgpack:"message_id,omitempty"`
	CorrelationID *string           `msgpack:"correlation_id,omitempty"`
	RoutingKey    *string           `msgpack:"routing_key,omitempty"`
	Headers       map[string]string `msgpack:"headers,omitempty"`
	// Reason and Source say why and in which queue the message was last dead-lettered. They are empty for a message that is no dead letter.
	Reason *string `msgpack:"reason,omitempty"`
	Source *string `msgpack:"source,omitempty"`
	Body   string  `msgpack:"body,omitempty"` // the body contains this text
	// Decoded also searches for Body in the decoded body, for example behind JSON escapes; see content.reads.
	Decoded bool `msgpack:"decoded,omitempty"`
	// EmptyConditions names the conditions whose values are empty on purpose.
	EmptyConditions []string      `msgpack:"without,omitempty"`
	OlderThan       time.Duration `msgpack:"older_than,omitempty"`
	NewerThan       time.Duration `msgpack:"newer_than,omitempty"`
	// After and Before are positions. They continue a search, or restrict it to the messages that an earlier one has seen.
	After  uint64 `msgpack:"after,omitempty"`
	Before uint64 `msgpack:"before,omitempty"`
	Limit  int    `msgpack:"limit,omitempty"`
}

// Conditions are the names that Set takes.
func Conditions() []string {
	return []string{
		"id", "message_id", "correlation_id", "routing_key", "header", "reason", "source", "body", "older_than", "newer_than", "limit",
		"after", "before", "text", "without",
	}
}

var errTwice = errors.New("it may be given only once, since all conditions must hold")

// Set adds a condition from its textual form. No value of any condition means "all", so that a script's unset variable cannot select every
// message by mistake.
func (s *Selection) Set(name, value string) error {
	if len(value) > longestText {
		return fmt.Errorf("it has more than %d bytes", longestText)
	}
	switch name {
	case "id":
		return s.addID(value)
	case "header":
		return s.addHeader(value)
	case "message_id":
		return setOnce(&s.MessageID, &value, nil)
	case "correlation_id":
		return setOnce(&s.CorrelationID, &value, nil)
	case "routing_key":
		return setOnce(&s.RoutingKey, &value, nil)
	case "source":
		return setOnce(&s.Source, &value, nil)
	case "reason":
		if !slices.Contains([]string{"", "rejected", "expired", "maxlen", "delivery_limit"}, value) {
			return fmt.Errorf("it must be rejected, expired, maxlen or delivery_limit, not %.80q", value)
		}
		return setOnce(&s.Reason, &value, nil)
	case "without":
		return s.addWithout(strings.ReplaceAll(value, "-", "_"))
	case "body", "text":
		if value == "" {
			return errors.New("it must not be empty")
		}
		if s.Body != "" && s.Decoded != (name == "text") {
			return errors.New("a selection has either body or text")
		}
		s.Decoded = name == "text"
		return setOnce(&s.Body, value, nil)
	case "older_than", "newer_than":
		age, err := ParseAge(value)
		return setOnce(map[string]*time.Duration{"older_than": &s.OlderThan, "newer_than": &s.NewerThan}[name], age, err)
	case "limit":
		n, err := parsePositive(value)
		return setOnce(&s.Limit, n, err)
	case "after", "before":
		n, err := parsePositive(value)
		return setOnce(map[string]*uint64{"after": &s.After, "before": &s.Before}[name], uint64(n), err)
	}
	return fmt.Errorf("there is no such condition; use %s", strings.Join(Conditions(), ", "))
}

// SetAll is Set for all values of a condition. A value of "id" may hold several ids, separated by white space such as line breaks.
func (s *Selection) SetAll(name string, values []string) error {
	if ids := strings.Fields(strings.Join(values, " ")); name == "id" && len(ids) > 0 {
		values = ids
	}
	for _, value := range values {
		if err := s.Set(name, value); err != nil {
			return err
		}
	}
	return nil
}

// optional returns the conditions on properties that a message may lack. Source is not among them, because its empty value is the
// documented way to select the messages that are no dead letters.
func (s *Selection) optional() map[string]*string {
	return map[string]*string{"message_id": s.MessageID, "correlation_id": s.CorrelationID, "routing_key": s.RoutingKey, "reason": s.Reason}
}

func (s *Selection) addWithout(name string) error {
	if _, known := s.optional()[name]; !known {
		return fmt.Errorf("it must be message-id, correlation-id, routing-key or reason, not %.80q", name)
	}
	s.EmptyConditions = append(s.EmptyConditions, name)
	return s.Set(name, "")
}

// EmptyCondition returns the name of a condition whose value is empty and that is not in EmptyConditions, or "" if there is none. Such a value probably
// comes from a script's unset variable, and selects all messages that lack the property. So no move or deletion is carried out with it.
func (s *Selection) EmptyCondition() string {
	values := s.optional()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if v := values[name]; v != nil && *v == "" && !slices.Contains(s.EmptyConditions, name) {
			return name
		}
	}
	return ""
}

// setOnce sets a condition, and returns err. It fails if the condition is set already.
func setOnce[T comparable](field *T, value T, err error) error {
	var unset T
	if *field != unset {
		return errTwice
	}
	*field = value
	return err
}

// addID adds an ID to s.IDs, which stay sorted and free of duplicates.
func (s *Selection) addID(text string) error {
	id, err := ParseID(text)
	if len(s.IDs) == MaxIDs {
		return fmt.Errorf("a selection has at most %d ids", MaxIDs)
	}
	if at, known := slices.BinarySearchFunc(s.IDs, id, compareIDs); err == nil && !known {
		s.IDs = slices.Insert(s.IDs, at, id)
	}
	return err
}

func compareIDs(a, b ID) int {
	return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Queue, b.Queue))
}

func (s *Selection) addHeader(text string) error {
	name, value, ok := strings.Cut(text, "=")
	switch _, twice := s.Headers[name]; {
	case !ok || name == "":
		return fmt.Errorf("it must be NAME=VALUE, not %.80q", text)
	case twice:
		return fmt.Errorf("%q: %w", name, errTwice)
	case len(s.Headers) == mostHeaders:
		return fmt.Errorf("a selection has at most %d headers", mostHeaders)
	case s.Headers == nil:
		s.Headers = map[string]string{}
	}
	s.Headers[name] = value
	return nil
}

func parsePositive(text string) (int, error) {
	if n, err := strconv.Atoi(text); err == nil && n > 0 {
		return n, nil
	}
	return 0, fmt.Errorf("it must be a whole number above 0, not %.80q", text)
}

// ParseAge reads a duration that may begin with a number of days, such as 7d12h.
func ParseAge(text string) (time.Duration, error) {
	days, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		days, rest = "0", text
	}
	n, errOfDays := strconv.ParseUint(days, 10, 15)
	d, err := time.ParseDuration(cmp.Or(rest, "0"))
	if age := time.Duration(n)*24*time.Hour + d; errOfDays == nil && err == nil && d >= 0 && age >= time.Second {
		return age, nil
	}
	return 0, fmt.Errorf("it must be a second or more, such as 90s, 15m, 12h or 7d, not %.80q", text)
}

// needsContent reports whether a message must be read to be judged.
func (s *Selection) needsContent() bool {
	return cmp.Or(s.MessageID, s.CorrelationID, s.RoutingKey, s.Reason, s.Source) != nil || len(s.Headers) > 0 || s.Body != ""
}

// matchesAge reports whether a message certainly meets the conditions on its age. Its arrival is only known to lie between a.From and a.To,
// so each condition is tested against the less favourable end. An IsLowerBound arrival has no earliest time.
func (s *Selection) matchesAge(a ages.Arrival, now clock.Even) bool {
	return (s.OlderThan == 0 || now.Sub(a.To) >= s.OlderThan.Milliseconds()) && (s.NewerThan == 0 || !a.IsLowerBound() && now.Sub(a.From) < s.NewerThan.Milliseconds())
}

// matchesContent reports whether a message meets the conditions on its body and properties. nearly says that it would if Decoded were set.
func (s *Selection) matchesContent(c *content) (takes, nearly bool) {
	if s.Body == "" || bytes.Contains(c.Body, []byte(s.Body)) {
		return s.matchesProperties(c), false
	}
	reads := c.reads(s.Body) && s.matchesProperties(c)
	return reads && s.Decoded, reads && !s.Decoded
}

func (s *Selection) matchesProperties(c *content) bool {
	switch {
	case s.RoutingKey != nil && *s.RoutingKey != c.RoutingKey,
		s.MessageID != nil && *s.MessageID != c.properties().Text(property.MessageID),
		s.CorrelationID != nil && *s.CorrelationID != c.properties().Text(property.CorrelationID),
		s.Reason != nil && *s.Reason != c.death().Reason,
		s.Source != nil && *s.Source != c.death().Queue:
		return false
	}
	for name, want := range s.Headers {
		if got, present := c.header(name); !present || got != want {
			return false
		}
	}
	return true
}
