package server

import (
	"log/slog"
	"slices"

	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// plugins keeps the changes made with rabbitmq-plugins across a stop and start of the application. It compares the configured lists of
// enabled plugins with those at the last start.
type plugins struct {
	read   func() (launch.Plugins, error) // reads the lists of enabled plugins; nil if there are none
	listed launch.Plugins                 // the lists at the last start
}

// next returns the configuration for the next start. enabled names the protocol plugins that were on at the stop. A plugin keeps that
// state, even if it could not be written to the lists, unless its entry in the lists has changed since the last start. For example, MQTT
// that was enabled while the lists were read-only stays on after stop_app and start_app, but MQTT that was removed from the lists meanwhile
// goes off. If a list cannot be read, the lists of the last start stay in effect.
func (p *plugins) next(c config.Config, enabled []string, log *slog.Logger) *config.Config {
	was := p.listed
	if p.read != nil {
		if now, err := p.read(); err != nil {
			log.Warn("the node keeps the plugins that were listed at its last start", "error", err)
		} else {
			p.listed = now
		}
	}
	c.EventExchange = p.listed.EventExchange
	c.Plugins = slices.DeleteFunc(info.ProtocolPlugins(), func(name string) bool {
		if now := slices.Contains(p.listed.Protocols, name); now != slices.Contains(was.Protocols, name) {
			return !now
		}
		return !slices.Contains(enabled, name)
	})
	return &c
}
