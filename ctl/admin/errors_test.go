package admin

import (
	"encoding/json"
	"fmt"
	"testing"

	"warren/dataplane/base/info"
)

func TestPlainJSONNamesTheKeyOfAWrongValue(t *testing.T) {
	for text, want := range map[string]string{
		`5`:                        "it must be an object, not a value of the type number",
		`{"name":5}`:               "name must be a string, not a value of the type number",
		`{"users":["a",5]}`:        "each element of users must be a string, not a value of the type number",
		`{"tags":5}`:               "tags must be a list, not a value of the type number",
		`{"tags":["a",{}]}`:        "each element of tags must be a string, not a value of the type object",
		`{"limits":[{"max":"a"}]}`: "max must be a whole number, not a value of the type string",
	} {
		var into struct {
			Name   string
			Users  []string
			Tags   info.Tags
			Limits []struct{ Max int }
		}
		if got := fmt.Sprint(PlainJSON(json.Unmarshal([]byte(text), &into))); got != want {
			t.Errorf("%s gives %q, want %q", text, got, want)
		}
	}
}
