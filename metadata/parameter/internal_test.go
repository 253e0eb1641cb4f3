package parameter

import (
	"reflect"
	"testing"
)

func TestInternalShovelIsAnOrdinaryOne(t *testing.T) {
	parse := func(more string) Shovel {
		t.Helper()
		value, err := Check(ComponentShovel, "s", `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"`+more+`}`)
		if err != nil {
			t.Fatal(err)
		}
		s, err := ParseShovel(value)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	got := parse(`,"internal":true,"internal_owner":{"virtual_host":"/","kind":"queue","name":"a"}`)
	if want := parse(""); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
