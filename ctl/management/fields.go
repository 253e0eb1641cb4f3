package management

import (
	"reflect"
	"strings"
	"sync"
)

// This file looks up the fields of response objects by their JSON names, for ?columns= and ?sort=.

// fieldResolver is an object that resolves its JSON field names itself. The fields of all other objects are found by reflection.
type fieldResolver interface {
	// Field returns a field by its name in JSON.
	Field(name string) (any, bool)
}

// fieldIndex caches, for each struct type, the index of every field by its JSON name, including the fields of embedded structs.
var fieldIndex sync.Map // reflect.Type → map[string][]int; entries are immutable

func indexOf(t reflect.Type) map[string][]int {
	if known, ok := fieldIndex.Load(t); ok {
		return known.(map[string][]int)
	}
	index := map[string][]int{}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.IsExported() || f.Anonymous && name == "" || name == "-" {
			continue
		}
		if name == "" {
			name = f.Name
		}
		if other, ok := index[name]; !ok || len(f.Index) < len(other) { // the outer one hides the embedded one, as in encoding/json
			index[name] = f.Index
		}
	}
	fieldIndex.Store(t, index)
	return index
}

// lookup returns the nested field of v at a path of JSON names, such as message_stats, publish_details, rate.
func lookup(v any, path []string) (any, bool) {
	for _, name := range path {
		if r := reflect.ValueOf(v); r.Kind() == reflect.Pointer && r.IsNil() {
			return nil, false
		}
		if f, ok := v.(fieldResolver); ok {
			if v, ok = f.Field(name); !ok {
				return nil, false
			}
			continue
		}
		r := reflect.ValueOf(v)
		for r.Kind() == reflect.Pointer && !r.IsNil() {
			r = r.Elem()
		}
		switch r.Kind() {
		case reflect.Struct:
			index, ok := indexOf(r.Type())[name]
			if !ok {
				return nil, false
			}
			field, err := r.FieldByIndexErr(index) // fails if an embedded pointer is nil
			if err != nil {
				return nil, false
			}
			v = field.Interface()
		case reflect.Map:
			if r.Type().Key().Kind() != reflect.String {
				return nil, false
			}
			field := r.MapIndex(reflect.ValueOf(name).Convert(r.Type().Key()))
			if !field.IsValid() {
				return nil, false
			}
			v = field.Interface()
		default:
			return nil, false
		}
	}
	return v, true
}

// sortKey is the sort key of a value. An absent value sorts as 0 among numbers, and first among texts.
type sortKey struct {
	number float64
	text   string
}

func sortKeyOf(v any) (k sortKey) {
	r := reflect.ValueOf(v)
	for r.Kind() == reflect.Pointer && !r.IsNil() {
		r = r.Elem()
	}
	switch {
	case r.CanInt():
		k.number = float64(r.Int())
	case r.CanUint():
		k.number = float64(r.Uint())
	case r.CanFloat():
		k.number = r.Float()
	case r.Kind() == reflect.Bool && r.Bool():
		k.number = 1
	case r.Kind() == reflect.String:
		k.text = r.String()
	}
	return k
}

// selectColumns returns v reduced to the given columns, each of which is a path of JSON names. The nesting of the fields is kept.
func selectColumns(v any, columns [][]string) map[string]any {
	out := map[string]any{}
	for _, path := range columns {
		value, ok := lookup(v, path)
		if !ok {
			continue
		}
		to := out
		for _, name := range path[:len(path)-1] {
			inner, ok := to[name].(map[string]any)
			if !ok {
				inner = map[string]any{}
				to[name] = inner
			}
			to = inner
		}
		to[path[len(path)-1]] = value
	}
	return out
}

// splitColumns parses ?columns=, a comma-separated list of dotted paths.
func splitColumns(text string) (columns [][]string) {
	for path := range strings.SplitSeq(text, ",") {
		if path != "" {
			columns = append(columns, strings.Split(path, "."))
		}
	}
	return columns
}
