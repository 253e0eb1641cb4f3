package management

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

func TestOnlyAdministratorsSeeStaticShovels(t *testing.T) {
	static := func(context.Context, admin.None) ([]info.Shovel, error) {
		return []info.Shovel{{Name: "from-file"}}, nil
	}
	node := &fakeNode{handlers: []admin.Handler{admin.HandleList(admin.ShovelsOfNode, static), admin.HandleList(admin.DefinedShovels, static)}}
	a := New(node, Config{Management: config.Default().Management}, slog.New(slog.DiscardHandler))
	defer a.Close()
	for user, sees := range map[string]bool{"administrator": true, "monitoring": false} {
		got := ask(a, http.MethodGet, "/api/shovels", user, "")
		if got.Code != http.StatusOK || strings.Contains(got.Body.String(), "from-file") != sees {
			t.Errorf("%s: %d %s", user, got.Code, got.Body)
		}
	}
}
