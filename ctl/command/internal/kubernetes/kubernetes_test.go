package kubernetes

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Another pod writes its cookie between this one's reading and writing.
func TestFillKeepsWhatAnotherWrote(t *testing.T) {
	stored := object{metadata{Version: "2"}, map[string][]byte{"cookie": []byte("theirs")}}
	asked := false
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !asked {
			asked = true
			_ = json.NewEncoder(w).Encode(object{Metadata: metadata{Version: "1"}})
			return
		}
		body, _ := io.ReadAll(r.Body)
		var patch object
		if json.Unmarshal(body, &patch) == nil && patch.Metadata.Version == "1" {
			w.WriteHeader(http.StatusConflict)
			return
		}
		_ = json.Unmarshal(body, &stored) // merges the maps
		_ = json.NewEncoder(w).Encode(stored)
	}))
	added, err := Secret{client: server.Client(), url: server.URL}.Fill(t.Context(), map[string][]byte{"cookie": nil, "password": nil})
	server.Close()
	if err != nil || !slices.Equal(added, []string{"password"}) || string(stored.Data["cookie"]) != "theirs" || len(stored.Data["password"]) < 24 {
		t.Errorf("added %v, error %v; the secret has %q", added, err, stored.Data)
	}
}

func TestOnlyLastingDenialIsDeletion(t *testing.T) {
	denied, silent := &net.DNSError{IsNotFound: true}, &net.DNSError{IsTimeout: true}
	for name, answers := range map[string][]error{"deleted": {denied}, "there": {nil}, "silent": {silent}, "flapping": {denied, denied, nil}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			asked := 0
			deleted := AwaitDeletion(ctx, "nodes", func(context.Context, string) ([]string, error) {
				asked++
				return nil, answers[asked%len(answers)]
			})
			if deleted != (name == "deleted") {
				t.Errorf("%s: deleted is %v", name, deleted)
			}
		})
	}
}
