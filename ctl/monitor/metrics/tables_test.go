package metrics

import (
	"fmt"
	"testing"

	"warren/dataplane/base/info"
)

func TestTimeToGoIsUnknownWithoutARate(t *testing.T) {
	for want, figures := range map[string]info.Figures{
		"0":   {},
		"NaN": {Syncing: true, SyncToGo: 900},
		"9":   {Syncing: true, SyncToGo: 900, SyncRate: 100, SyncTimeToGo: 9},
	} {
		if got := fmt.Sprint(syncSecondsToGo(&info.Queue{Figures: figures})); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
