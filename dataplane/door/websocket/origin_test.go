package websocket

import (
	"net/http"
	"testing"
)

func TestForeignOrigins(t *testing.T) {
	o := &Options{Origins: []string{"https://*.example.com"}}
	for _, c := range []struct {
		origin, host string
		foreign      bool
	}{
		{"", "mq:15674", false},
		{"https://shop.example.com", "mq:15674", false},
		{"http://MQ:8080", "mq:15674", false},
		{"http://[2001:db8::1]", "[2001:db8::1]:15674", false},
		{"http://localhost:3000", "mq", false},
		{"http://app.localhost", "mq", false},
		{"http://127.0.0.2:3000", "mq", false},
		{"http://[::1]:3000", "mq", false},
		{"https://app.test", "app.test:15673", false},
		{"http://news.test", "news.test:15674", true}, // DNS rebinding
		{"https://news.test", "127.0.0.1:15674", true},
		{"https://mq.news.test", "mq", true},
		{"http://localhost.news.test", "localhost", true},
		{"http://notlocalhost", "localhost", true},
		{"http://127.0.0.1.news.test", "127.0.0.1", true},
		{"null", "localhost", true},
		{"file://", "", true},
	} {
		if got := o.isForeign(&http.Request{Host: c.host, Header: http.Header{"Origin": {c.origin}}}); got != c.foreign {
			t.Errorf("%+v is not so", c)
		}
	}
}
