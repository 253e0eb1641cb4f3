package messagefile

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/queue/selection"
)

func order(t *testing.T, o convert.Options) *selection.Content {
	b := amqp10wire.Append(nil, amqp10wire.KindMessageAnnotations.Of(amqp10wire.Map{{Key: amqp10wire.Symbol("x-note"), Value: "kept"}}))
	b = amqp10wire.Append(b, amqp10wire.KindProperties.With(uint64(41), nil, nil, "invoice"))
	b = amqp10wire.Append(b, amqp10wire.KindApplicationProperties.Of(amqp10wire.Map{{Key: "tenant", Value: amqp10wire.Symbol("acme")}}))
	m, err := amqp10wire.ParseMessage(amqp10wire.Append(b, amqp10wire.Described{Descriptor: uint64(amqp10wire.KindValue), Value: "one"}))
	if err != nil {
		t.Fatal(err)
	}
	stored, _, err := o.Store(m)
	if err != nil {
		t.Fatal(err)
	}
	return &selection.Content{Properties: stored.Properties, Body: stored.Body}
}

func TestReceiversOfAMQP10GetTheEdits(t *testing.T) {
	line := string(Append(nil, selection.ID{Queue: selection.ClusterTag("c")}, order(t, convert.Options{})))
	for _, tc := range [][3]string{
		{`"acme"`, `"other"`, `41 invoice [{tenant other}] kept one`},
		{`"tenant":"acme",`, ``, `41 invoice [] kept one`},
		{`"tenant"`, `"n":5,"tenant"`, `41 invoice [{tenant acme} {n 5}] kept one`},
		{`"x-note":"kept",`, ``, `41 invoice [{tenant acme}] <nil> one`},
		{`"41"`, `"42"`, `42 invoice [{tenant acme}] kept one`},
		{line[strings.Index(line, `"body"`):], `"body":"two"}`, `41 invoice [{tenant acme}] kept two`},
	} {
		c, err := Parse([]byte(strings.Replace(line, tc[0], tc[1], 1)))
		if err != nil {
			t.Fatal(err)
		}
		m, err := amqp10wire.ParseMessage(slices.Concat(convert.Options{}.Render(&message.Message{Properties: c.Properties, Body: c.Body}, false).Parts...))
		if err != nil {
			t.Fatal(err)
		}
		v, _, _ := amqp10wire.Decode(m.Encoded(amqp10wire.KindValue))
		body, _ := v.(amqp10wire.Described)
		got := fmt.Sprintf("%d %v %v %v %v", m.Properties[amqp10wire.MessageID], m.Properties[amqp10wire.Subject], m.ApplicationProperties, m.Annotations.Get("x-note"), body.Value)
		if got != tc[2] {
			t.Errorf("with %s for %s, the receiver gets %s, want %s", tc[1], tc[0], got, tc[2])
		}
	}
}

func TestUneditedLinesOfAMQP10KeepTheirBytes(t *testing.T) {
	for _, o := range []convert.Options{{}, {NoHeaders: true}} {
		for _, queue := range []uint64{57, selection.ClusterTag("c")} {
			was := order(t, o)
			line := Append(nil, selection.ID{Queue: queue}, was)
			if now, err := Parse(line); err != nil || !reflect.DeepEqual(&now, was) {
				t.Errorf("%s comes back as %q; %v", line, now.Properties, err)
			}
		}
	}
}

func TestValuesOfAMQP10AreShown(t *testing.T) {
	s, err := Show(&selection.StepResult{}, &selection.Hit{Content: order(t, convert.Options{NoHeaders: true})})
	if err != nil || s.Value == nil || *s.Value != "one" || fmt.Sprint(s.AMQP10) != `map[property tenant:"acme" subject:"invoice"]` {
		t.Errorf("it is shown as %+v; %v", s, err)
	}
}
