package field_test

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"warren/dataplane/message/field"
	"warren/dataplane/message/property/propertytest"
)

func TestDescribedTable(t *testing.T) {
	table := field.Table{
		"void": nil, "text": "é", "binary": []byte{1, 2}, "bool": true, "byte": int8(-1), "short": int16(-2), "int": int32(-3), "long": int64(-4),
		"time": field.Timestamp(5), "float": float32(0.5), "double": 0.25, "list": []any{int32(1), "x", field.Table{}}, "table": field.Table{"k": "v"},
	}
	if got := field.TableOf(table.Describe()); !reflect.DeepEqual(got, table) {
		t.Errorf("got %#v", got)
	}
	b, err := field.AppendTable(nil, table)
	if err != nil {
		t.Fatal(err)
	}
	if got := field.DescribeTable(b); !reflect.DeepEqual(got, table.Describe()) {
		t.Errorf("got %v", got)
	}
	if got := field.DescribeTable([]byte{0, 0, 0, 9}); len(got) != 1 || got[0].Name != "unreadable" {
		t.Errorf("a broken table: %v", got)
	}
}

func TestTableRoundTrip(t *testing.T) {
	b, err := field.AppendTable(nil, propertytest.EveryType())
	if err != nil {
		t.Fatal(err)
	}
	got, err := field.DecodeTable(b)
	if err != nil || !reflect.DeepEqual(got, propertytest.EveryType()) {
		t.Errorf("decoded %v, %v", got, err)
	}
	again, err := field.AppendTable(nil, got)
	if err != nil || !bytes.Equal(b, again) {
		t.Error("the encoding is not stable")
	}
	for n := range b {
		if _, err := field.DecodeTable(b[:n]); err == nil {
			t.Errorf("%d of %d octets were decoded without an error", n, len(b))
		}
	}
	if _, err := field.AppendTable(nil, field.Table{"x": struct{}{}}); err == nil {
		t.Error("a struct was encoded")
	}
	if _, err := field.AppendTable(nil, field.Table{strings.Repeat("x", 256): 1}); err == nil {
		t.Error("a name of 256 octets was encoded")
	}
}

func TestFieldTypeLIsASignedInteger(t *testing.T) {
	b, err := field.AppendTable(nil, field.Table{"month": uint64(2592000000), "nested": []any{uint64(1<<64 - 1)}})
	if err != nil {
		t.Fatal(err)
	}
	want := field.Table{"month": int64(2592000000), "nested": []any{int64(-1)}}
	if got, err := field.DecodeTable(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, %v; want %#v", got, err, want)
	}
}
