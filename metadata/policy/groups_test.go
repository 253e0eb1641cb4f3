package policy

import (
	"strings"
	"testing"
)

func TestKeysOfGroupsAreChecked(t *testing.T) {
	for definition, want := range map[string]string{
		`{"group-by":"header:tenant","group-mode":"fair"}`:       "",
		`{"group-by":"header:tenant"}`:                           "group-by needs group-mode",
		`{"group-mode":"ordered"}`:                               "group-mode needs group-by",
		`{"group-by":"tenant","group-mode":"fair"}`:              "use header:NAME",
		`{"group-by":"header:","group-mode":"fair"}`:             "use header:NAME",
		`{"group-by":"header: tenant","group-mode":"fair"}`:      "use header:NAME",
		`{"group-by":"property:message_id","group-mode":"fair"}`: "use header:NAME",
		`{"group-by":7,"group-mode":"fair"}`:                     "use header:NAME",
		`{"group-by":"routing-key","group-mode":"strict"}`:       "use fair or ordered",
	} {
		_, err := Parse(definition, false)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s gives %v, want %q", definition, err, want)
		}
	}
	if _, err := Parse(`{"group-by":"routing-key","group-mode":"fair"}`, true); err == nil {
		t.Error("an operator policy may set groups")
	}
}
