package codec

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"testing"

	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/message/property/propertytest"
)

// TestMethodsRoundTrip encodes every method with every field set and decodes it again.
func TestMethodsRoundTrip(t *testing.T) {
	n := 0
	for class := range uint32(100) {
		for id := range uint32(130) {
			m := NewMethod(class<<16 | id)
			if m == nil {
				continue
			}
			n++
			fill(reflect.ValueOf(m).Elem())
			b := m.Append(nil)
			d := field.Decoder{Rest: b}
			got := NewMethod(d.Long())
			got.Decode(&d)
			if d.Err != nil || len(d.Rest) != 0 || !reflect.DeepEqual(m, got) {
				t.Errorf("%s: %+v, want %+v, %v, %d octets left", m.Name(), got, m, d.Err, len(d.Rest))
			}
			for k := 4; k < len(b); k++ {
				short := field.Decoder{Rest: b[4:k]}
				NewMethod(m.ID()).Decode(&short)
				if short.Err == nil {
					t.Errorf("%s: %d of %d octets were decoded without an error", m.Name(), k, len(b))
				}
			}
		}
	}
	if n != 66 {
		t.Errorf("%d methods", n)
	}
}

func fill(v reflect.Value) {
	for i := range v.NumField() {
		switch f := v.Field(i); f.Kind() {
		case reflect.Bool:
			f.SetBool(true)
		case reflect.String:
			f.SetString("text")
		case reflect.Map:
			f.Set(reflect.ValueOf(propertytest.EveryType()))
		default:
			f.SetUint(0x1122334455667788 & (1<<f.Type().Bits() - 1))
		}
	}
}

// TestGeneratedCodeIsCurrent runs the generator again and compares.
func TestGeneratedCodeIsCurrent(t *testing.T) {
	out := filepath.Join(t.TempDir(), "gen.go")
	if b, err := exec.Command("go", "run", "../internal/gen", "spec.txt", out).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, b)
	}
	got, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("spec_gen.go")
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("spec_gen.go is not what go generate makes of spec.txt (%v)", err)
	}
}

func FuzzDecode(f *testing.F) {
	b, err := property.Append(nil, propertytest.AllProperties())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	for _, id := range []uint32{IDConnectionStartOk, IDQueueDeclare, IDBasicPublish, IDBasicConsume} {
		m := NewMethod(id)
		fill(reflect.ValueOf(m).Elem())
		f.Add(m.Append(nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		scan, scanErr := property.Scan(b)
		p, err := property.Decode(b)
		if (scanErr == nil) != (err == nil) {
			t.Fatalf("scan says %v, decode says %v", scanErr, err)
		}
		if err == nil {
			if scan.Priority != p.Priority || scan.DeliveryMode != p.DeliveryMode {
				t.Fatal("scan and decode differ")
			}
			again, err := property.Append(nil, p)
			if err != nil {
				t.Fatalf("decoded properties cannot be encoded: %v", err)
			}
			if q, err := property.Decode(again); err != nil || q.Present != p.Present {
				t.Fatalf("second decoding: %v", err)
			}
		}
		d := field.Decoder{Rest: b}
		if m := NewMethod(d.Long()); m != nil {
			m.Decode(&d)
			if d.Err == nil {
				again := field.Decoder{Rest: m.Append(nil)}
				again.Long()
				n := NewMethod(m.ID())
				n.Decode(&again)
				if again.Err != nil {
					t.Fatalf("%s: encoded again it does not decode: %v", m.Name(), again.Err)
				}
			}
		}
	})
}
