//go:build compare

package compare

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/repository"
)

// librarySuite is the part of a Python library's own tests that uses a broker.
type librarySuite struct {
	library string
	pytest  []string // the arguments that select the tests
	atLeast int      // with fewer passes on RabbitMQ, the suite has not run properly
}

var librarySuites = []librarySuite{
	// The tests of TLS need certificates that the distribution lacks, and test_api_with_inaccessible calls a host of the local network.
	{"amqpstorm", []string{
		"amqpstorm/tests/functional", "--ignore=amqpstorm/tests/functional/ssl", "-k", "not test_api_ssl_test and not test_api_with_inaccessible",
	}, 145},
	{"rabbitpy", []string{"tests/test_integration.py", "tests/integration"}, 38},
	{"aiorabbit", []string{"tests"}, 150},
}

// TestLibrarySuites runs the libraries' own tests on one node each of RabbitMQ and Warren. A test may fail on Warren only if it fails on
// RabbitMQ too, or is a listed difference. It is `make compare-suites`.
func TestLibrarySuites(t *testing.T) {
	list, err := os.ReadFile(compatibility)
	if err != nil {
		t.Fatal(err)
	}
	known := readKnown(string(list))
	for _, suite := range librarySuites {
		if err := run(exec.CommandContext(t.Context(), "../clients/suites/install", suite.library)); err != nil {
			t.Fatal(err)
		}
	}
	rabbit := map[string]map[string]bool{}
	t.Run("RabbitMQ", func(t *testing.T) {
		settings := filepath.Join(t.TempDir(), "ports.conf")
		if err := os.WriteFile(settings, []byte(usualPorts), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("EXTRA_CONF", settings)
		startPeerOf(t, peerScript, 1)
		for _, suite := range librarySuites {
			rabbit[suite.library], _ = suite.run(t)
		}
	})
	cluster.StartConfigured(t, 1, usualPorts)
	for _, suite := range librarySuites {
		t.Run(suite.library, func(t *testing.T) {
			reference := rabbit[suite.library]
			warren, output := suite.run(t)
			t.Logf("of %d tests, %d pass on RabbitMQ and %d on Warren", len(reference), passes(reference), passes(warren))
			if passes(reference) < suite.atLeast {
				t.Errorf("fewer than %d tests pass on RabbitMQ", suite.atLeast)
			}
			for test, passed := range reference {
				_, listed := known[[2]string{suite.library, test}]
				if differs := passed && !warren[test]; differs != listed {
					t.Errorf("%s: fails on Warren alone: %t; is a listed difference: %t", test, differs, listed)
				}
			}
			if t.Failed() {
				t.Log(output)
			}
		})
	}
}

// usualPorts is the configuration of both brokers, since some tests take no port.
const usualPorts = "listeners.tcp.1 = 127.0.0.1:5672\nmanagement.tcp.port = 15672\n"

var pytestOutcome = regexp.MustCompile(`(?m)^(PASSED|FAILED|ERROR) \S+?\.py::(\S+)`)

// run runs the suite against the broker on the usual ports, and returns whether each test has passed, and pytest's output.
func (s librarySuite) run(t *testing.T) (passed map[string]bool, output string) {
	t.Helper()
	dir := repository.Path(t, ".warren", "clients", s.library)
	args := append([]string{"-q", "-rfEp", "--timeout=120", "--tb=short", "--show-capture=no", "-p", "no:cacheprovider"}, s.pytest...)
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "venv", "bin", "pytest"), args...)
	cmd.Dir = filepath.Join(dir, "source")
	// AMQPStorm's tests call their author's broker at every address that is not set here.
	const uri, http = "amqp://guest:guest@127.0.0.1:5672/%2F", "http://127.0.0.1:15672"
	cmd.Env = append(os.Environ(), "RABBITMQ_URI="+uri, "RABBITMQ_URL="+uri, "AMQP_URI="+uri, "AMQP_SSL_URI="+uri, "AMQP_HTTP_URL="+http,
		"AMQP_HOST=127.0.0.1", "AMQP_SSL_HOST=127.0.0.1", "AMQP_USERNAME=guest", "AMQP_PASSWORD=guest")
	out, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != 1) { // 1 says that some tests have failed
		t.Fatalf("pytest: %v\n%s", err, out)
	}
	passed = map[string]bool{}
	for _, m := range pytestOutcome.FindAllStringSubmatch(string(out), -1) {
		passed[strings.ReplaceAll(m[2], "::", ".")] = m[1] == "PASSED" // an error in a test's clean-up has a later line
	}
	return passed, string(out)
}

func passes(outcomes map[string]bool) (n int) {
	for _, passed := range outcomes {
		if passed {
			n++
		}
	}
	return n
}
