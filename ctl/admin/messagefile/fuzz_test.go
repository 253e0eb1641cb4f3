package messagefile

import (
	"bytes"
	"encoding/json"
	"math"
	"runtime"
	"testing"

	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/field"
	"warren/dataplane/queue/selection"
)

// limitAllocation returns a function that fails the test if far more memory was allocated since than the input explains.
func limitAllocation(t *testing.T, inputBytes int) func() {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	return func() {
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 16<<20+4096*uint64(inputBytes) {
			t.Errorf("%d bytes of input have allocated %d", inputBytes, used)
		}
	}
}

// export returns the line of a message, and makes sure that it is one line of JSON.
func export(t *testing.T, c *selection.Content) []byte {
	line := Append(nil, selection.ID{Queue: math.MaxUint64}, c)
	if !json.Valid(line) || bytes.IndexByte(line, '\n') != len(line)-1 {
		t.Fatalf("%q is not one line of JSON", line)
	}
	return line
}

// A line that can be read gives a message which survives an export and another import.
func FuzzImportLine(f *testing.F) {
	for _, headers := range []field.Table{everyType, nil, {"\xff": 1}} {
		f.Add(Append(nil, selection.ID{}, &selection.Content{Exchange: "x", Properties: encoded(f, headers), Body: []byte("\x00\xff")}))
	}
	f.Add([]byte(byteOrderMark + `{"body":"","amqp10_differs":["type"],"properties":{"priority":3,"headers":{"a":[1,2.5,null]}}}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		defer limitAllocation(t, len(line))()
		first, err := Parse(line)
		if err != nil {
			return
		}
		exported := export(t, &first)
		second, err := Parse(exported)
		if err != nil || !bytes.Equal(export(t, &second), exported) {
			t.Errorf("%s is read as %+v: %v", exported, second, err)
		}
	})
}

// A message is exported as one line of JSON whatever its bytes are, and is read back with the same address and body.
func FuzzExportMessage(f *testing.F) {
	f.Add("x", "grüße\n", encoded(f, everyType), []byte("text"))
	f.Add("", "\xff", encoded(f, field.Table{"n": math.NaN()}), []byte("\x00\xff"))
	f.Add("x", "k", []byte{0x20, 0, 0xff, 0xff, 0xff, 0xff}, []byte{})
	f.Fuzz(func(t *testing.T, exchange, key string, properties, body []byte) {
		defer limitAllocation(t, len(exchange)+len(key)+len(properties)+len(body))()
		line := export(t, &selection.Content{Exchange: exchange, RoutingKey: key, Properties: properties, Body: body})
		got, err := Parse(line)
		if err != nil {
			if _, unreadable := VisibleProperties(properties); unreadable == nil {
				t.Fatalf("%s cannot be read: %v", line, err)
			}
			return
		}
		if got.Exchange != exchange || got.RoutingKey != key || !bytes.Equal(got.Body, convert.EditedBody(properties, body)) {
			t.Errorf("%s is read as %+v", line, got)
		}
	})
}
