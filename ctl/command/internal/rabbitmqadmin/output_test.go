package rabbitmqadmin

import (
	"strings"
	"testing"
)

func TestOnlyFormatsForPeopleEscapeControlCharacters(t *testing.T) {
	const answer = `[{"name":"q\u001b[2J\n","payload":"a\u0007\nb"}]`
	for format, name := range map[string]string{"table": `q\x1b[2J\n`, "long": `q\x1b[2J\n`, "tsv": "q\x1b[2J\n"} {
		got, err := (&options{format: format}).render(answer, nil)
		if err != nil || !strings.Contains(got, name) || !strings.Contains(got, "\nb") || strings.Contains(got, "\a") != (format == "tsv") {
			t.Errorf("%s: %q, %v", format, got, err)
		}
	}
}

func TestQuietPrintsNothingForAnEmptyList(t *testing.T) {
	for quiet, want := range map[bool]string{false: "No items", true: ""} {
		if got, err := (&options{format: "table", quiet: quiet}).render("[]", nil); got != want || err != nil {
			t.Errorf("quiet %t: %q, %v", quiet, got, err)
		}
	}
}
