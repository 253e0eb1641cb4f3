package info

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the names in use to testdata/wire.txt")

// wireNames lists the fields of a type as they are on the wire: TYPE.NAME KIND.
func wireNames(t reflect.Type, prefix string) (names []string) {
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous {
			names = append(names, wireNames(f.Type, prefix)...)
			continue
		}
		tag := f.Tag.Get("msgpack")
		if tag == "" {
			tag = f.Tag.Get("json")
		}
		name, _, _ := strings.Cut(tag, ",")
		names = append(names, fmt.Sprintf("%s.%s %s", prefix, name, f.Type.Kind()))
	}
	return names
}

// A name on the wire keeps its meaning, so that tools and nodes of neighbouring versions understand each other. testdata/wire.txt has
// the names of the last release (-update writes it). To give a field another name for operators, change its json tag and keep the old
// name as msgpack tag.
func TestWireNamesAreKept(t *testing.T) {
	const file = "testdata/wire.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	known := strings.Split(strings.TrimSpace(string(text)), "\n")
	var now []string
	for _, v := range []any{
		Queue{}, Connection{}, TLS{}, Channel{}, Consumer{}, ConsumerID{}, Exchange{}, Binding{}, VHost{}, Policy{}, User{}, Node{}, Listener{}, PID{}, Argument{}, Value{}, NodeText{},
	} {
		now = append(now, wireNames(reflect.TypeOf(v), reflect.TypeOf(v).Name())...)
	}
	for _, name := range known {
		if !slices.Contains(now, name) {
			t.Errorf("%s is gone from the wire, or has another type", name)
		}
	}
	if *update && !t.Failed() {
		slices.Sort(now)
		if err := os.WriteFile(file, []byte(strings.Join(now, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestArgumentsAsJSON(t *testing.T) {
	args := Arguments{
		{"x-max", Value{Kind: KindSignedInt, Int: -5}}, {"<a>", Value{Kind: KindLongStr, Text: "é&"}},
		{"list", Value{Kind: KindArray, List: []Value{{Kind: KindBool, Bool: true}, {Kind: KindVoid}, {Kind: KindDouble, Float: 0.5}}}},
		{"none", Value{Kind: KindArray}}, {"table", Value{Kind: KindTable, Table: Arguments{{"k", Value{Kind: KindBinary, Text: "v"}}}}},
		{"empty", Value{Kind: KindTable}},
	}
	got, err := args.MarshalJSON()
	if want := `{"x-max":-5,"<a>":"é&","list":[true,null,0.5],"none":[],"table":{"k":"v"},"empty":{}}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	if got, err := json.Marshal(Exchange{}); err != nil || !strings.Contains(string(got), `"arguments":{}`) {
		t.Errorf("no arguments: %s, %v", got, err)
	}
}

func TestArgumentsFromJSON(t *testing.T) {
	for text, want := range map[string]Arguments{
		`null`: nil, `[]`: nil, `{}`: {},
		`{"b":[1,{"x":null}],"a":1.5,"c":"t","d":true}`: {
			{"a", Value{Kind: KindDouble, Float: 1.5}},
			{"b", Value{Kind: KindArray, List: []Value{{Kind: KindLong, Int: 1}, {Kind: KindTable, Table: Arguments{{"x", Value{Kind: KindVoid}}}}}}},
			{"c", Value{Kind: KindLongStr, Text: "t"}}, {"d", Value{Kind: KindBool, Bool: true}},
		},
	} {
		var got Arguments
		if err := json.Unmarshal([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v, %v", text, got, err)
		}
	}
	for _, text := range []string{`[1]`, `"x"`, `5`} {
		var got Arguments
		if json.Unmarshal([]byte(text), &got) == nil {
			t.Errorf("%s was taken for arguments: %v", text, got)
		}
	}
}

func TestTags(t *testing.T) {
	for text, want := range map[string]string{`"a, b,"`: `["a","b"]`, `["a","b"]`: `["a","b"]`, `""`: `[]`, `null`: `[]`} {
		var tags Tags
		err := json.Unmarshal([]byte(text), &tags)
		if got, _ := json.Marshal(tags); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
}
