package management

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

func TestConditionalPutOfAUser(t *testing.T) {
	a := newAPI(t, nil, admin.HandleList(admin.ListUsers, func(context.Context, admin.ObjectName) ([]info.User, error) {
		return []info.User{{Name: "ada"}, {Name: "guarded", Tags: info.Tags{"protected"}}}, nil
	}))
	node := &recordingNode{fakeNode: a.node.(*fakeNode)}
	a.node = node
	changes := []string{string(admin.ImportDefinitions), string(admin.ChangePassword), string(admin.SetUserTags)}
	for _, tc := range []struct {
		header, user, body string
		status             int
		requests           []string
	}{
		{"X-None", "new", `{"tags":""}`, http.StatusCreated, changes[:1]},
		{"If-None-Match", "new", `{"tags":""}`, http.StatusCreated, changes[:1]},
		{"If-None-Match", "ada", `{"tags":""}`, http.StatusPreconditionFailed, nil},
		{"If-Match", "new", `{"tags":""}`, http.StatusPreconditionFailed, nil},
		{"If-Match", "ada", `{"tags":""}`, http.StatusNoContent, changes[:1]},
		{"", "new", `{"tags":""}`, http.StatusPreconditionFailed, nil},
		{"", "ada", `{"password":"secret"}`, http.StatusNoContent, changes[1:2]},
		{"", "ada", `{"tags":""}`, http.StatusNoContent, changes[2:]},
		{"", "ada", `{"password":"","tags":""}`, http.StatusBadRequest, nil},
		{"", "guarded", `{"password":"secret"}`, http.StatusBadRequest, nil},
	} {
		verb, path, headers := http.MethodPut, "/api/users/"+tc.user, []string{tc.header, "*"}
		if tc.header == "" {
			verb, path, headers = http.MethodPost, path+"/change", nil
		}
		w := ask(a, verb, path, "administrator", tc.body, headers...)
		made := slices.DeleteFunc(node.take(), func(request string) bool { return !slices.Contains(changes, request) })
		if w.Code != tc.status || !slices.Equal(made, tc.requests) {
			t.Errorf("%+v: got %d %s after the requests %v", tc, w.Code, w.Body, made)
		}
	}
}
