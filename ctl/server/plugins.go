package server

import (
	"slices"

	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// plugins carries what rabbitmq-plugins has changed over a stop and start of the application.
type plugins struct {
	read   func() launch.Plugins // nil: there are no lists
	listed launch.Plugins        // at the last start
}

// next is the configuration for the next start. enabled are the plugins of protocols that were on at the stop. They stay
// as they were, also if the change could not be written, unless the lists have changed for them.
func (p *plugins) next(c config.Config, enabled []string) *config.Config {
	was := p.listed
	if p.read != nil {
		p.listed = p.read()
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
