package policy

import (
	"encoding/json"
	"fmt"
	"slices"
)

// These are the keys of delayed retries, with which a requeued message waits before it is delivered again. The type says which requeues
// wait. The first delay is RetryMin, and each further one grows by RetryMultiplier up to RetryMax. As arguments of a queue, the keys begin
// with "x-".
const (
	RetryType       = "delayed-retry-type"
	RetryMin        = "delayed-retry-min"
	RetryMax        = "delayed-retry-max"
	RetryMultiplier = "delayed-retry-multiplier"
)

// RetryKeys lists them.
var RetryKeys = [...]string{RetryType, RetryMin, RetryMax, RetryMultiplier}

const (
	longestDelay      int64   = 315360000000 // milliseconds: ten years, like a time to live
	largestMultiplier float64 = 1000
)

// Retry holds the settings of delayed retries from one source, such as a policy or a queue's arguments, by key. Valid values are a string,
// an int64 or a float64.
type Retry map[string]any

// Retry returns the keys of delayed retries that the definition has.
func (d Definition) Retry() Retry {
	var ms []decodedEntry
	for _, key := range RetryKeys {
		if raw, ok := d.Raw(key); ok {
			v, _ := decode(raw) // Parse has read it
			ms = append(ms, decodedEntry{key, v})
		}
	}
	return retryOf(ms)
}

// retryOf picks the keys of delayed retries from a decoded definition, and converts their numbers. It returns nil if there are none.
func retryOf(ms []decodedEntry) (r Retry) {
	for _, m := range ms {
		if !slices.Contains(RetryKeys[:], m.key) {
			continue
		}
		if r == nil {
			r = Retry{}
		}
		r[m.key] = m.value
		if whole, ok := integer(m.value); ok {
			r[m.key] = whole
		} else if n, ok := m.value.(json.Number); ok {
			r[m.key], _ = n.Float64() // one that is too large becomes infinite, which Fault refuses
		}
	}
	return r
}

// Number is the value of a key, or 0 if that is missing or no number.
func (r Retry) Number(key string) float64 {
	if whole, ok := r[key].(int64); ok {
		return float64(whole)
	}
	n, _ := r[key].(float64)
	return n
}

// Fault returns an error text if the value of a key is invalid, and "" if it is valid or missing. The text puts prefix before the names of
// other keys. With partial, RetryMin may be missing, because another source may set it.
func (r Retry) Fault(key, prefix string, partial bool) string {
	v, given := r[key]
	whole, _ := v.(int64)
	switch n := r.Number(key); {
	case !given:
	case key == RetryType && !oneOf("all", "failed", "returned", "disabled")(v):
		return `must be "all", "failed", "returned" or "disabled"`
	case key == RetryType:
		if _, has := r[RetryMin]; !has && !partial && v != "disabled" {
			return fmt.Sprintf("needs %s%s, the first delay in milliseconds", prefix, RetryMin)
		}
	case key == RetryMultiplier:
		if within := n >= 1 && n <= largestMultiplier; !within {
			return fmt.Sprintf("must be a number from 1 to %v", largestMultiplier)
		}
	case whole < 1 || whole > longestDelay:
		return fmt.Sprintf("must be a whole number of milliseconds from 1 to %d", longestDelay)
	case n < r.Number(RetryMin):
		return fmt.Sprintf("must be at least %s%s, which is %v", prefix, RetryMin, r[RetryMin])
	}
	return ""
}

// validateRetry checks the keys of delayed retries in a policy's definition. An operator policy may leave RetryMin to another source.
func validateRetry(ms []decodedEntry, operator bool) error {
	r := retryOf(ms)
	for _, key := range RetryKeys {
		if fault := r.Fault(key, "", operator); fault != "" {
			i := slices.IndexFunc(ms, func(m decodedEntry) bool { return m.key == key })
			return validationErrorf("%s is %s, but %s", key, encodeCompact(ms[i].value), fault)
		}
	}
	return nil
}
