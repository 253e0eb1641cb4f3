package messagefile

import (
	"bytes"
	"math"
	"strings"
	"testing"
	"unicode"

	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/selection"
)

func encoded(t testing.TB, headers field.Table) []byte {
	b, err := property.Append(nil, property.List{Present: math.MaxUint16, Headers: headers, CorrelationID: "\xff", Timestamp: math.MaxUint64, Expiration: "5"})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

var everyType = field.Table{
	"numbers": []any{
		int8(-1), uint8(255), int16(-2), uint16(2), int32(-3), uint32(3), int64(math.MinInt64), uint64(math.MaxUint64), float32(0.1), 1e-300,
		field.Decimal{Scale: 2, Value: 1999}, field.Timestamp(7),
	},
	"table": field.Table{"table": field.Table{}, "base64": nil, "": true}, "bytes": []byte{}, "text": "\x1b[2J\u009b\"\\", "no text": "\xfe",
}

func TestExportKeepsEveryByte(t *testing.T) {
	unsorted := []byte("\x20\x00\x00\x00\x00\x09\x01zV\x01aV\x01zV")
	for _, properties := range [][]byte{
		{0, 0}, unsorted, encoded(t, everyType), encoded(t, nil), encoded(t, field.Table{"\xff": 1}), encoded(t, field.Table{"n": math.NaN()}),
	} {
		for _, body := range []string{"", "grüße\n\x7f", "\x00\xff"} {
			line := Append(nil, selection.ID{}, &selection.Content{Exchange: "x", RoutingKey: body, Properties: properties, Body: []byte(body)})
			got, err := Parse(line)
			if err != nil || !bytes.Equal(got.Properties, properties) || string(got.Body) != body || got.RoutingKey != body || got.Exchange != "x" {
				t.Errorf("%s is read as %+v, %v", line, got, err)
			}
			if bytes.ContainsFunc(line[:len(line)-1], unicode.IsControl) {
				t.Errorf("%q has a control character", line)
			}
		}
	}
}

func TestExportIsReadable(t *testing.T) {
	line := string(Append(nil, selection.ID{}, &selection.Content{Properties: encoded(t, everyType), Body: []byte("<grüße>")}))
	for _, want := range []string{`"body":"<grüße>"`, `{"int32":-3}`, `{"int64":"-9223372036854775808"}`, `{"decimal":"1999e-2"}`} {
		if !strings.Contains(line, want) {
			t.Errorf("%s lacks %s", line, want)
		}
	}
}

func TestFaultyLines(t *testing.T) {
	with := func(properties string) string { return `{"body":"","properties":{` + properties + `}}` }
	for line, want := range map[string]string{
		`{`: "jq -c", `body`: "not the JSON", `{}`: "no body", `{"bdoy":""}`: `"bdoy"`, `{"body":5}`: "neither a string", `{"body":""} {}`: "follows",
		"{\"body\":\"\xff\"}": "not UTF-8", `{"body":"too long"}`: "max_message_size",
		with(`"colour":"red"`): "no such property", with(`"priority":256`): "priority", with(`"priority":"x"`): "no whole number",
		with(`"expiration":"soon"`): "expiration", with(`"base64":"//8="`): "properties", with(`"headers":[]`): "must be an object",
		with(`"headers":{"n":{"int8":128}}`): `"n": 128 is no int8`, with(`"headers":{"t":{"a":1}}`): "is no type", with(`"headers":{"t":{}}`): "is no type",
		with(`"headers":{"n":{"int8":1,"x":2}}`): "follows", with(`"headers":{"CC":"x"}`): "CC",
	} {
		c, err := Parse([]byte(line))
		if err == nil {
			_, err = c.AsPublished(0, 5)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

func TestDecimalsAreShownAsNumbers(t *testing.T) {
	headers := field.Table{"price": field.Decimal{Scale: 2, Value: 1999}, "refunds": []any{field.Decimal{Scale: 1, Value: math.MaxUint32}}}
	got, err := VisibleProperties(encoded(t, headers))
	if want := `"headers":{"price":19.99,"refunds":[-0.1]}`; err != nil || !strings.Contains(string(got), want) {
		t.Errorf("%s lacks %s; %v", got, want, err)
	}
}

func TestByteOrderMarkIsPassedOver(t *testing.T) {
	if c, err := Parse([]byte("\uFEFF" + `{"body":"x"}`)); err != nil || string(c.Body) != "x" {
		t.Errorf("the line is read as %+v, %v", c, err)
	}
}
