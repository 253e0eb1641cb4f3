package webhost

import (
	"os"
	"testing"
)

func TestNamesThatCanBeRebound(t *testing.T) {
	own, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{
		own, "127.0.0.1", "192.0.2.7", "2001:db8::1", "localhost", "rabbitmq", "mq.localhost", "MQ.Localhost.", "host.docker.internal",
		"mq.default.svc.cluster.local",
	} {
		if CanBeRebound(host) {
			t.Errorf("%s counts as a name that a stranger can own", host)
		}
	}
	for _, host := range []string{"news.test", "news.test.", "localhost.news.test", "127.0.0.1.news.test", "mq.notlocal", own + ".news.test"} {
		if !CanBeRebound(host) {
			t.Errorf("%s counts as the operator's", host)
		}
	}
}
