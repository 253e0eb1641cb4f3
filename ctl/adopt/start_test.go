package adopt

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"warren/metadata/parameter"
	"warren/metadata/state"
)

// listing is the record of an old cluster whose HTTP API has these answers, and otherwise empty lists.
func listing(t *testing.T, answers map[string]string) record {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, ok := answers[r.URL.Path]
		if !ok {
			text = "[]"
		}
		_, _ = io.WriteString(w, text)
	}))
	t.Cleanup(web.Close)
	return record{vhost: "v", Adoption: parameter.Adoption{URIs: []string{"amqp://127.0.0.1:1"}, Management: []string{web.URL}}.SettledAt(true)}
}

func TestWhatWasWithdrawnIsNoted(t *testing.T) {
	settings, err := new(Service).old(listing(t, map[string]string{"/api/definitions": `{
		"permissions":[{"vhost":"v","user":"stays"},{"vhost":"other","user":"left"}], "policies":[{"vhost":"v","name":"ha"}],
		"parameters":[{"vhost":"v","component":"operator_policy","name":"cap"}]}`})).settings(t.Context())
	policies := []*state.Policy{{Name: "ha"}, {Name: "cap"}}
	got := surplus("v", settings, []*state.Permission{{User: "stays"}, {User: "left"}}, policies, policies)
	if err != nil || len(got) != 3 {
		t.Fatalf("%q, %v", got, err)
	}
	for i, want := range []string{"user 'left'", "has policy 'cap'", "operator policy 'ha'"} {
		if !strings.Contains(got[i], want) {
			t.Errorf("%q lacks %q", got[i], want)
		}
	}
}

func TestQuorumQueuesNeedCare(t *testing.T) {
	s, r := new(Service), listing(t, map[string]string{"/api/queues/v": `[{"name":"q","type":"quorum","messages":3,"arguments":{"x-delivery-limit":2}}]`})
	if err := s.nothingLeft(t.Context(), r, false); err == nil || !strings.Contains(err.Error(), "quorum queues q") {
		t.Errorf("finish: %v", err)
	}
	theirs, err := takeStock(t.Context(), s.old(r))
	if got := notes("v", theirs, topology{}, nil); err != nil || len(got) != 1 || !strings.Contains(got[0], "delivery limit") {
		t.Errorf("%q, %v", got, err)
	}
}
