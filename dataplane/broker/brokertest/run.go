package brokertest

import (
	"testing"
	"testing/synctest"

	"github.com/dlclark/regexp2"
)

// Run runs a test in virtual time (testing/synctest). In a package that matches names against patterns, either all tests must use Run or
// none. The timeout clock of package regexp2 persists from test to test, and never stops if time goes backwards.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(regexp2.StopTimeoutClock)
		test(t)
	})
}
