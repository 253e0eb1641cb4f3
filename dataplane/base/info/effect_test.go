package info

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func dropping(objects ...AffectedObject) Effect {
	return Effect{Kind: EffectDrops, VHost: "/", ObjectType: "queue", Objects: objects, Cause: "policy 'short'", Verb: "drop", Lead: "of"}
}

func TestEffectSentences(t *testing.T) {
	one := dropping(AffectedObject{"a", 1_234_900})
	for want, got := range map[string]string{
		"policy 'short' drops up to 1,234,900 messages of queue 'a'":      one.String(),
		"policy 'short' would drop up to 1,234,900 messages of queue 'a'": one.Predicted(),
		"policy 'short' drops an unknown number of messages of queues 'a', 'b'": dropping(AffectedObject{"a", 3},
			AffectedObject{"b", UnknownMessages}).String(),
		"queue 'a': it is full": Effect{ObjectType: "queue", Objects: one.Objects, Detail: "it is full"}.Predicted(),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEffectSurvivesJSON(t *testing.T) {
	e := dropping(AffectedObject{"a,b", 2})
	text, err := json.Marshal(e)
	if want := `"text":"policy 'short' would drop up to 2 messages of queue 'a,b'","loss":true,"accept":"drops:a%2Cb"`; err != nil ||
		!strings.Contains(string(text), want) {
		t.Fatalf("got %s, %v; want it to contain %s", text, err, want)
	}
	var read Effect
	if err := json.Unmarshal(text, &read); err != nil || !reflect.DeepEqual(read, e) {
		t.Errorf("read %+v, %v; want %+v", read, err, e)
	}
}

func TestConsentCoversOnlyItsKindAndName(t *testing.T) {
	effects := []Effect{
		dropping(AffectedObject{"a", 5}, AffectedObject{"b: ü,%", 7}),
		{Kind: EffectCopies, Objects: []AffectedObject{{Name: "a"}}},
		{Kind: EffectNote, Objects: []AffectedObject{{Name: "a"}}},
	}
	for text, want := range map[string]string{
		"":                             "drops:a,drops:b:%20%C3%BC%2C%25,copies:a",
		"drops:a":                      "drops:b:%20%C3%BC%2C%25,copies:a",
		" copies , drops:b: ü%2C%25,":  "drops:a",
		"drops,copies:b":               "copies:a",
		AcceptanceOf(effects).String(): "",
	} {
		accepted, err := ParseAccepted(text)
		if got := AcceptanceOf(accepted.Unaccepted(effects)).String(); err != nil || got != want {
			t.Errorf("with %q, still to accept: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestManyObjectsAreAcceptedByKind(t *testing.T) {
	e := dropping()
	for i := range maxAcceptedNames + 1 {
		e.Objects = append(e.Objects, AffectedObject{Name: fmt.Sprint(i)})
	}
	if got := AcceptanceOf([]Effect{e}).String(); got != "drops" {
		t.Errorf("got %q", got)
	}
}

func TestBadConsentIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"drop": "not a kind of loss", "note": "not a kind of loss", "drops:a,b": "%2C", "drops:": "is missing", "drops:100%": "%25", ":a": "not a kind",
	} {
		if _, err := ParseAccepted(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
