package integration

import (
	"net/http"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestProtectedUserIsChangedOnlyByTheCommandLine(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "add_user", "other", "secret")
	c.Ctl(1, "add_user", "kept", "secret")
	c.Ctl(1, "set_user_tags", "kept", "protected")
	_, exported := harness.HTTPAPI(t, c, 1, http.MethodGet, "definitions", "")
	for _, tc := range []struct {
		verb, path, body string
		want             int
	}{
		{http.MethodDelete, "users/kept", "", http.StatusBadRequest},
		{http.MethodPut, "users/kept", `{"password":"secret","tags":"protected"}`, http.StatusBadRequest},
		{http.MethodPost, "definitions", `{"users":[{"name":"kept","password":"secret","tags":""}]}`, http.StatusBadRequest},
		{http.MethodPost, "definitions", `{"users":[{"name":"kept","password":"new","tags":"protected"}]}`, http.StatusBadRequest},
		{http.MethodPost, "definitions", exported, http.StatusNoContent},
		{http.MethodPost, "users/bulk-delete", `{"users":["kept","other"]}`, http.StatusNoContent},
	} {
		if status, text := harness.HTTPAPI(t, c, 1, tc.verb, tc.path, tc.body); status != tc.want {
			t.Errorf("%+v: %d %s", tc, status, text)
		}
	}
	if users := c.Ctl(1, "list_users"); !strings.Contains(users, "kept\t[protected]") || strings.Contains(users, "other") {
		t.Errorf("the users are\n%s", users)
	}
	c.Ctl(1, "authenticate_user", "kept", "secret")
	c.Ctl(1, "delete_user", "kept")
}
