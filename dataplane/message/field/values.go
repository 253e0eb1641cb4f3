package field

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"warren/dataplane/base/info"
)

// Table is an AMQP field table as RabbitMQ encodes it. Values have these types, by tag:
//
//	t bool      b int8       B uint8     s int16    u uint16    I int32   i uint32   l int64
//	L int64     f float32    d float64   D Decimal  S string    x []byte  T Timestamp
//	A []any     F Table      V nil
//
// For encoding int is taken as l, and uint64 as L.
type Table map[string]any

// Decimal is a field value of type D.
type Decimal struct {
	Scale uint8
	Value uint32
}

// Float returns the decimal's value. Clients take Value as signed.
func (d Decimal) Float() float64 { return float64(int32(d.Value)) / math.Pow10(int(d.Scale)) }

// Timestamp is a field value of type T: seconds since 1970.
type Timestamp uint64

// Describe returns the table for operators, sorted by name.
func (t Table) Describe() info.Arguments {
	var out info.Arguments
	for _, name := range slices.Sorted(maps.Keys(t)) {
		out = append(out, info.Argument{Name: name, Value: describeValue(t[name])})
	}
	return out
}

// describeValue converts a field value to the form for operators.
func describeValue(v any) info.Value {
	switch v := v.(type) {
	case nil:
		return info.Value{Kind: info.KindVoid}
	case string:
		return info.Value{Kind: info.KindLongStr, Text: v}
	case []byte:
		return info.Value{Kind: info.KindBinary, Text: string(v)}
	case bool:
		return info.Value{Kind: info.KindBool, Bool: v}
	case Timestamp:
		return info.Value{Kind: info.KindTimestamp, Int: int64(v)}
	case float32:
		return info.Value{Kind: info.KindFloat, Float: float64(v)}
	case float64:
		return info.Value{Kind: info.KindDouble, Float: v}
	case Decimal:
		return info.Value{Kind: info.KindDouble, Float: v.Float()}
	case Table:
		return info.Value{Kind: info.KindTable, Table: v.Describe()}
	case []any:
		list := info.Value{Kind: info.KindArray}
		for _, e := range v {
			list.List = append(list.List, describeValue(e))
		}
		return list
	}
	// the integer kinds by their size in bytes
	kinds := map[uintptr]info.Kind{1: info.KindByte, 2: info.KindShort, 4: info.KindSignedInt, 8: info.KindLong}
	switch n := reflect.ValueOf(v); {
	case n.CanInt():
		return info.Value{Kind: kinds[n.Type().Size()], Int: n.Int()}
	case n.CanUint():
		return info.Value{Kind: kinds[n.Type().Size()], Int: int64(n.Uint())}
	}
	return info.Value{Kind: info.KindLongStr, Text: fmt.Sprint(v)}
}

// TableOf converts arguments in the form for operators back to a table; see Table.Describe.
func TableOf(args info.Arguments) Table {
	if len(args) == 0 {
		return nil
	}
	t := make(Table, len(args))
	for _, a := range args {
		t[a.Name] = fieldOf(a.Value)
	}
	return t
}

// fieldOf converts a value in the form for operators back to a field value.
func fieldOf(v info.Value) any {
	switch v.Kind {
	case info.KindLongStr:
		return v.Text
	case info.KindBinary:
		return []byte(v.Text)
	case info.KindBool:
		return v.Bool
	case info.KindByte:
		return int8(v.Int)
	case info.KindShort:
		return int16(v.Int)
	case info.KindSignedInt:
		return int32(v.Int)
	case info.KindLong:
		return v.Int
	case info.KindTimestamp:
		return Timestamp(v.Int)
	case info.KindFloat:
		return float32(v.Float)
	case info.KindDouble:
		return v.Float
	case info.KindTable:
		t := TableOf(v.Table)
		if t == nil {
			t = Table{}
		}
		return t
	case info.KindArray:
		list := make([]any, len(v.List))
		for i, e := range v.List {
			list[i] = fieldOf(e)
		}
		return list
	}
	return nil
}
