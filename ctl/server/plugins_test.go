package server

import (
	"slices"
	"testing"

	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

func TestPluginsOverAStopOfTheApplication(t *testing.T) {
	stomp := []string{info.PluginSTOMP}
	for name, c := range map[string]struct{ listed, enabled, nowListed, want []string }{
		"disabled":                          {stomp, nil, nil, nil},
		"disabled, but in RabbitMQ's list":  {stomp, nil, stomp, nil},
		"disabled while stopped":            {stomp, stomp, nil, nil},
		"enabled while stopped":             {nil, nil, stomp, stomp},
		"enabled, and the list not written": {nil, stomp, nil, stomp},
	} {
		p := plugins{func() launch.Plugins { return launch.Plugins{Protocols: c.nowListed} }, launch.Plugins{Protocols: c.listed}}
		if got := p.next(config.Config{EventExchange: true}, c.enabled); !slices.Equal(got.Plugins, c.want) || got.EventExchange {
			t.Errorf("%s: %v, event exchange %t", name, got.Plugins, got.EventExchange)
		}
	}
}
