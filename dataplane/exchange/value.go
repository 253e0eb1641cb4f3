package exchange

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
)

func sortedKeys(m map[string]any) []string { return slices.Sorted(maps.Keys(m)) }

// equal compares two field values as RabbitMQ does. Numbers are compared by value, whatever their types, and strings equal byte strings
// with the same content. All other values, including the elements of lists and tables, must have the same type and value.
func equal(a, b any) bool {
	// aSigned and bSigned are true for negative numbers. A negative number has the same bits as a very large unsigned one, so equal bits
	// alone are not enough.
	an, aSigned, aInt := integer(a)
	bn, bSigned, bInt := integer(b)
	if aInt && bInt {
		return an == bn && (aSigned == bSigned || int64(an) >= 0)
	}
	if f, ok := float(a); ok {
		g, isFloat := float(b)
		return isFloat && f == g || bInt && isInteger(f, bn, bSigned)
	}
	if f, ok := float(b); ok {
		return aInt && isInteger(f, an, aSigned)
	}
	switch a := a.(type) {
	case string:
		return sameText(a, b)
	case []byte:
		return sameText(string(a), b)
	case bool:
		b, ok := b.(bool)
		return ok && a == b
	}
	return reflect.DeepEqual(a, b)
}

func sameText(a string, b any) bool {
	switch b := b.(type) {
	case string:
		return a == b
	case []byte:
		return a == string(b)
	}
	return false
}

func float(v any) (float64, bool) {
	switch v := v.(type) {
	case float32:
		return float64(v), true
	case float64:
		return v, true
	}
	return 0, false
}

// isInteger tells whether f is exactly the integer with these bits.
func isInteger(f float64, bits uint64, negative bool) bool {
	if negative {
		return f < 0 && f >= -1<<63 && f == math.Trunc(f) && int64(f) == int64(bits)
	}
	return f >= 0 && f < 1<<64 && f == math.Trunc(f) && uint64(f) == bits
}

// integer gives an integer's bits, and whether they are those of a negative number.
func integer(v any) (bits uint64, negative, ok bool) {
	switch v := v.(type) {
	case int:
		return uint64(v), v < 0, true
	case int8:
		return uint64(v), v < 0, true
	case int16:
		return uint64(v), v < 0, true
	case int32:
		return uint64(v), v < 0, true
	case int64:
		return uint64(v), v < 0, true
	case uint8:
		return uint64(v), false, true
	case uint16:
		return uint64(v), false, true
	case uint32:
		return uint64(v), false, true
	case uint64:
		return v, false, true
	}
	if r := reflect.ValueOf(v); r.Kind() == reflect.Uint64 { // a timestamp counts as an integer
		return r.Uint(), false, true
	}
	return 0, false, false
}

// canonicalArgs returns a binding's arguments in a canonical form. It distinguishes types as the metadata do. If two bindings in the metadata
// had the same identity here, removing either would remove both.
func canonicalArgs(args map[string]any) string {
	if len(args) == 0 {
		return ""
	}
	var b strings.Builder
	writeCanonical(&b, args)
	return b.String()
}

// writeCanonical writes a value with its type, and the fields of tables sorted by name.
func writeCanonical(b *strings.Builder, value any) {
	fmt.Fprintf(b, "%T(", value)
	switch v := value.(type) {
	case []any:
		for _, element := range v {
			writeCanonical(b, element)
		}
	case float32:
		fmt.Fprint(b, math.Float32bits(v))
	case float64:
		fmt.Fprint(b, math.Float64bits(v))
	default:
		if table := reflect.ValueOf(v); table.Kind() == reflect.Map {
			fields := table.Convert(reflect.TypeFor[map[string]any]()).Interface().(map[string]any)
			for _, name := range sortedKeys(fields) {
				fmt.Fprintf(b, "%q:", name)
				writeCanonical(b, fields[name])
			}
		} else {
			fmt.Fprintf(b, "%#v", v)
		}
	}
	b.WriteByte(')')
}
