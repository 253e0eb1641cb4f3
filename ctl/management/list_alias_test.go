package management

import (
	"context"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

func TestExpressionSeesTheBeginningOfAProvidedName(t *testing.T) {
	name := strings.Repeat("a", 254) + "bc"
	a := newAPI(t, nil, admin.HandleRows(admin.ListConnections, func(_ context.Context, _ admin.None, row func(info.Connection) error) error {
		return row(info.Connection{Properties: door.Table{"connection_name": name}.Describe()})
	}))
	for filter, found := range map[string]string{"ab&use_regex=true": "1", "bc&use_regex=true": "0", "bc": "1"} {
		w := ask(a, "GET", "/api/connections?page=1&columns=name&match_provided_name=true&name="+filter, "administrator", "")
		if !strings.Contains(w.Body.String(), `"filtered_count":`+found) {
			t.Errorf("%s: %s", filter, w.Body)
		}
	}
}
