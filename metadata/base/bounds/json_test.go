package bounds

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestJSON(t *testing.T) {
	list := func(n int) string { return "[" + strings.Repeat("0,", n-1) + "0]" }
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	text := func(n int) string { return `"` + strings.Repeat("[", n-2) + `"` }
	for name, tc := range map[string]struct{ text, want string }{
		"most values":           {list(MaxDocumentValues - 1), ""},
		"too many values":       {list(MaxDocumentValues), "more than 20000 values"},
		"deepest":               {nested(MaxDepth), ""},
		"too deep":              {nested(MaxDepth + 1), "more than 40 levels"},
		"largest":               {text(MaxDocument), ""},
		"too large":             {text(MaxDocument + 1), "more than 1048576 bytes"},
		"largest number":        {`[1.7e308,-1e-999,"1e999"]`, ""},
		"infinite number":       {`{"a":-1e999}`, "-1e999, which is too large"},
		"number of many digits": {strings.Repeat("9", 400), "too large"},
	} {
		err := CheckJSON("it", tc.text)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}

// FuzzValues compares the count with what the decoder makes of the text.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{`{"a":[1,true,null,{"b\"":"\\"}],"c" : -2.5e3}`, `[]`, `"`, `{"a":"\`, `]]]:`} {
		f.Add(seed)
	}
	var count func(v any) int
	count = func(v any) int {
		n := 1
		switch v := v.(type) {
		case []any:
			for _, e := range v {
				n += count(e)
			}
		case map[string]any:
			for _, e := range v {
				n += count(e)
			}
		}
		return n
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := CountValues("it", text)
		var v any
		if err == nil && json.Unmarshal([]byte(text), &v) == nil && got < count(v) { // repeated keys make the decoded value smaller
			t.Errorf("%s: counted %d values, decoded %d", text, got, count(v))
		}
	})
}
