package server

import (
	"log/slog"
	"os"
	"slices"
	"strings"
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
		p := plugins{func() (launch.Plugins, error) { return launch.Plugins{Protocols: c.nowListed}, nil }, launch.Plugins{Protocols: c.listed}}
		if got := p.next(config.Config{EventExchange: true}, c.enabled, slog.Default()); !slices.Equal(got.Plugins, c.want) || got.EventExchange {
			t.Errorf("%s: %v, event exchange %t", name, got.Plugins, got.EventExchange)
		}
	}
}

func TestUnreadableListOfPluginsChangesNothing(t *testing.T) {
	stomp := []string{info.PluginSTOMP}
	unreadable := func() (launch.Plugins, error) { return launch.Plugins{}, os.ErrPermission }
	p := plugins{unreadable, launch.Plugins{Protocols: stomp, EventExchange: true}}
	var log strings.Builder
	got := p.next(config.Config{}, stomp, slog.New(slog.NewTextHandler(&log, nil)))
	if !slices.Equal(got.Plugins, stomp) || !got.EventExchange || !strings.Contains(log.String(), "permission denied") {
		t.Errorf("plugins %v, event exchange %t, log %q", got.Plugins, got.EventExchange, log.String())
	}
}
