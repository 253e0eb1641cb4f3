package config

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// VHostDefaults are the limits, policies and users that a virtual host gets when it is created. Each list is sorted by name.
type VHostDefaults struct {
	Limits   []VHostDefault // only the first that matches applies
	Policies []VHostDefault // operator policies
	Users    []VHostDefault // with their permissions
}

// VHostDefault is one set of limits, one policy or one user.
type VHostDefault struct {
	Name string
	// Values holds the settings by the last segment of their keys. Each is a string, an int64, a []string or a Secret.
	Values map[string]any
}

// Pattern returns the regular expression with this name, or ".*" if it is not set.
func (d VHostDefault) Pattern(name string) string {
	if pattern, set := d.Values[name].(string); set {
		return pattern
	}
	return ".*"
}

// ImportsFirstData says whether a new cluster begins empty, and then imports its default user and virtual host. That is how the
// virtual host gets its VHostDefaults, and how the FurtherVHosts are made.
func (c *Config) ImportsFirstData() bool {
	d := c.VHostDefaults
	return !c.LoadsDefinitions() && !c.Witness && len(d.Limits)+len(d.Policies)+len(d.Users)+len(c.FurtherVHosts) > 0
}

// defaultsKeys returns the keys default_limits.*, default_policies.* and default_users.*, which fill in VHostDefaults.
func defaultsKeys() (all []key) {
	type fields map[string]func(string) (any, error)
	group := func(prefix string, of func(*Config) *[]VHostDefault, reads fields) {
		for _, name := range slices.Sorted(maps.Keys(reads)) {
			k := defaultKey(prefix, name, of, reads[name])
			all = append(all, k)
			if strings.HasPrefix(name, "classic_queues.") { // Erlang terms omit that segment
				all = append(all, again(prefix+".*."+strings.TrimPrefix(name, "classic_queues."), k))
			}
		}
	}
	regular, count := readingAny(pattern().read), readingAny(number[int64](0, math.MaxInt64).read)
	group("default_limits.vhosts", func(c *Config) *[]VHostDefault { return &c.VHostDefaults.Limits },
		fields{"pattern": regular, "max_connections": parseVHostLimit, "max_queues": parseVHostLimit})
	group("default_policies.operator", func(c *Config) *[]VHostDefault { return &c.VHostDefaults.Policies }, fields{
		"vhost_pattern": regular, "queue_pattern": regular, "expires": parseMilliseconds, "message_ttl": parseMilliseconds,
		"max_length": count, "max_length_bytes": parseBinarySize, "max_in_memory_length": count, "max_in_memory_bytes": parseBinarySize,
		"apply_to":       readingAny(word("all", "queues", "classic_queues", "quorum_queues", "streams").read),
		"delivery_limit": count, "classic_queues.queue_version": count, "classic_queues.ha_params": parseCountOrNames,
		"classic_queues.ha_mode": readingAny(text().read), "classic_queues.ha_sync_mode": readingAny(text().read),
	})
	group("default_users", func(c *Config) *[]VHostDefault { return &c.VHostDefaults.Users }, fields{
		"vhost_pattern": regular, "configure": regular, "write": regular, "read": regular,
		"password": readingAny(secret().read), "tags": func(s string) (any, error) { return splitNames(s), nil },
	})
	return all
}

// defaultKey returns the key PREFIX.*.NAME, which sets one value of the VHostDefault that the wildcard names.
func defaultKey(prefix, name string, of func(*Config) *[]VHostDefault, read func(string) (any, error)) key {
	field := name[strings.LastIndexByte(name, '.')+1:]
	return key{prefix + ".*." + name, func(p *parser, wild, text string) error {
		v, err := read(text)
		if err != nil {
			return err
		}
		list := of(p.c)
		at, known := slices.BinarySearchFunc(*list, wild, func(d VHostDefault, name string) int { return cmp.Compare(d.Name, name) })
		if !known {
			*list = slices.Insert(*list, at, VHostDefault{wild, map[string]any{}})
		}
		(*list)[at].Values[field] = v
		return nil
	}, func(s *settings, c *Config) {
		for _, d := range *of(c) {
			v, set := d.Values[field]
			if names, is := v.([]string); is {
				v = strings.Join(names, ",")
			}
			if set {
				s.add(prefix+"."+escape(d.Name)+"."+name, fmt.Sprint(v))
			}
		}
	}}
}

func readingAny[T any](read func(string) (T, error)) func(string) (any, error) {
	return func(s string) (any, error) { return read(s) }
}

func splitNames(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' })
}

// parseVHostLimit reads a limit as set_vhost_limits does: 0 allows nothing, and a negative one is no limit.
func parseVHostLimit(s string) (any, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%q is not a whole number; -1 sets no limit", clip(s))
	}
	return n, nil
}

func parseCountOrNames(s string) (any, error) {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return n, nil
	}
	return splitNames(s), nil
}

// parseBinarySize reads a size as RabbitMQ does for these keys: unlike in its memory limits, KB is 1,024 bytes.
func parseBinarySize(s string) (any, error) {
	digits, shift := strings.ToUpper(s), 0
	for i, unit := range []string{"KB", "MB", "GB"} {
		if before, has := strings.CutSuffix(digits, unit); has && shift == 0 {
			digits, shift = before, 10*(i+1)
		}
	}
	n, err := parseUint(digits, 0, math.MaxInt64>>shift)
	if err != nil {
		return nil, fmt.Errorf("%q is not a size (examples: 1000, 64KB, 10MB, 1GB)", clip(s))
	}
	return int64(n) << shift, nil
}

var durationPart = regexp.MustCompile(`^(\d*\.?\d+)(ms|[fwdhms]|$)`)

// parseMilliseconds reads RabbitMQ's durations, which have days, weeks and fortnights. A bare number is milliseconds.
func parseMilliseconds(s string) (any, error) {
	units := map[string]time.Duration{"f": 14 * day, "w": 7 * day, "d": day, "h": time.Hour, "m": time.Minute, "s": time.Second}
	var sum float64
	for rest, first := s, true; first || rest != ""; first = false {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil {
			return nil, fmt.Errorf("%q is not a duration (examples: 500ms, 1h30m, 7d)", clip(s))
		}
		n, _ := strconv.ParseFloat(part[1], 64) // a number that is too large becomes infinity
		sum, rest = sum+n*float64(cmp.Or(units[part[2]], time.Millisecond).Milliseconds()), rest[len(part[0]):]
	}
	return int64(min(math.Ceil(sum), 1<<53)), nil
}

// convertDefaults converts the lists among the defaults, and reports whether t is one.
func (c *termConverter) convertDefaults(key string, t term) bool {
	isList := strings.HasPrefix(key, "default_users.") && strings.HasSuffix(key, ".tags") ||
		strings.HasPrefix(key, "default_policies.") && strings.HasSuffix(key, ".ha_params")
	if !isList || t.kind != listTerm {
		return false
	}
	var names []string
	for _, name := range t.list {
		names = append(names, name.text)
	}
	c.add(key, t, strings.Join(names, ","))
	return true
}
