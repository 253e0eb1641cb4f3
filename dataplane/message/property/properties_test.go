package property_test

import (
	"reflect"
	"strings"
	"testing"

	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/message/property/propertytest"
)

func TestDeepTablesAreRefused(t *testing.T) {
	b, err := field.AppendTable(nil, field.Table{})
	if err != nil {
		t.Fatal(err)
	}
	for range field.MaxDepth + 1 {
		inner := append([]byte{1, 'x', 'F'}, b...)
		b = append(field.AppendLong(nil, uint32(len(inner))), inner...)
	}
	if _, err := field.DecodeTable(b); err == nil || !strings.Contains(err.Error(), "nest deeper") {
		t.Errorf("DecodeTable: %v", err)
	}
	props := append(field.AppendShort(nil, property.Headers), b...)
	if _, err := property.Scan(props); err == nil || !strings.Contains(err.Error(), "nest deeper") {
		t.Errorf("ScanProperties: %v", err)
	}
}

func TestPropertiesRoundTrip(t *testing.T) {
	for _, present := range []uint16{0, 0xfffc, property.Headers, property.DeliveryMode | property.ClusterID, property.Expiration | property.UserID} {
		p := propertytest.AllProperties()
		p.Present = present
		b, err := property.Append(nil, p)
		if err != nil {
			t.Fatal(err)
		}
		got, err := property.Decode(b)
		if err != nil || got.Present != present {
			t.Fatalf("%#x: %+v, %v", present, got, err)
		}
		s, err := property.Scan(b)
		if err != nil || s.Present != present || s.DeliveryMode != got.DeliveryMode || s.Priority != got.Priority ||
			string(s.Expiration) != got.Expiration || string(s.UserID) != got.UserID {
			t.Errorf("%#x: scan %+v, %v", present, s, err)
		}
		headers, err := property.HeadersOf(b)
		if err != nil || !reflect.DeepEqual(headers, got.Headers) {
			t.Errorf("%#x: headers %v, %v", present, headers, err)
		}
		for n := range b {
			if _, err := property.Scan(b[:n]); err == nil {
				t.Errorf("%#x: %d of %d octets were scanned without an error", present, n, len(b))
			}
		}
		if _, err := property.Decode(append(b, 0)); err == nil {
			t.Errorf("%#x: an octet too many was accepted", present)
		}
	}
	if _, err := property.Scan([]byte{0, 1}); err == nil {
		t.Error("continued property flags were accepted")
	}
}

func TestParseExpiration(t *testing.T) {
	for s, ok := range map[string]bool{"0": true, "1000": true, "315360000000": true, "315360000001": false, "-1": false, "": false, "1s": false, "99999999999999999999": false} {
		if _, err := property.ParseExpiration([]byte(s)); (err == nil) != ok {
			t.Errorf("%q: %v", s, err)
		}
	}
}
