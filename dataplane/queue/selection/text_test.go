package selection

import (
	"strings"
	"testing"

	"warren/dataplane/message"
)

func TestEscapedTextIsSelectedOnlyOnRequest(t *testing.T) {
	for _, tc := range []struct {
		body, text string
		escaped    bool
	}{
		{`{"to":"Z\u00fcrich"}`, "Zürich", true},
		{`"Z\u00FCrich \ud83d\ude00"`, "ürich 😀", true},
		{`"https:\/\/a\u0026b \"c\"\n"`, "//a&b \"c\"\n", true},
		{strings.Repeat("x", textWindow-1) + `Z\u00fcrich`, "xZürich", true},
		{`"Z\\u00fcrich"`, "Zürich", false},
		{`\ud83d\q\u00f\`, "Zürich", false},
	} {
		for _, decoded := range []bool{false, true} {
			s := Selection{Body: tc.text, Decoded: decoded}
			takes, nearly := s.matchesContent(&content{Message: message.Message{Body: []byte(tc.body)}})
			if takes != (tc.escaped && decoded) || nearly != (tc.escaped && !decoded) {
				t.Errorf("%+v takes %.40s: %v, nearly: %v", s, tc.body, takes, nearly)
			}
		}
	}
}

func TestListsOfIDsMayHaveEmptyLines(t *testing.T) {
	for _, values := range [][]string{{"7-1-1", "7-1-2", ""}, {"7-1-1\r\n7-1-2\r\n\r\n"}} {
		var s Selection
		if err := s.SetAll("id", values); err != nil || len(s.IDs) != 2 {
			t.Errorf("%q are %v; %v", values, s.IDs, err)
		}
	}
	if err := new(Selection).SetAll("id", []string{"", "\n"}); err == nil {
		t.Error("a list without an id is taken")
	}
}
