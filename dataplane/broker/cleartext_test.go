package broker

import (
	"errors"
	"slices"
	"testing"

	"warren/dataplane/link"
	"warren/metadata/state"
)

func TestFeatureFlagEndsLinksInClearText(t *testing.T) {
	older := slices.DeleteFunc(slices.Clone(state.SupportedFeatures()), func(f string) bool { return f == state.FeatureEncryptedLinks })
	for _, tc := range []struct {
		features []string
		want     error
	}{{older, nil}, {state.SupportedFeatures(), link.ErrProtoUnknown}} {
		withComputers(t, 1, "", func(t *testing.T, n []*member) {
			n[0].config.Features = tc.features
			startAll(n...)
			conn, err := link.Dialer(n[0].Dial).Authenticated(t.Context(), "a:25672", link.ProtoPeer, n[0].config.Cookie, nil)
			if err == nil {
				defer conn.Close()
			}
			if !errors.Is(err, tc.want) {
				t.Errorf("a link in clear text with the flags %v: got %v, want %v", tc.features, err, tc.want)
			}
		})
	}
}
