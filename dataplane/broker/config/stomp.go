package config

import (
	"errors"

	"warren/dataplane/base/info"
)

// STOMP says where and how STOMP clients are served.
type STOMP struct {
	Serving

	DefaultVHost    string
	TopicExchange   string
	NackRequeue     bool
	ImplicitConnect bool
	HideServer      bool
	MaxFrame        int64 // bytes
}

func defaultSTOMP() STOMP {
	return STOMP{Serving: defaultServing(), DefaultVHost: "/", TopicExchange: "amq.topic", NackRequeue: true, MaxFrame: 4 << 20}
}

func stompFamily() family {
	return family{
		name: info.ProtocolSTOMP, group: "stomp", plugin: info.PluginSTOMP, webPlugin: info.PluginWebSTOMP,
		port: 61613, webPort: 15674,
		of:    func(c *Config) *Serving { return &c.STOMP.Serving },
		state: func(p *parser) *servingState { return &p.stomp },
	}
}

func stompKeys() []key {
	return append(stompFamily().keys(),
		value("stomp.default_vhost", func(c *Config) *string { return &c.STOMP.DefaultVHost }, text()),
		value("stomp.default_topic_exchange", func(c *Config) *string { return &c.STOMP.TopicExchange }, text()),
		value("stomp.default_nack_requeue", func(c *Config) *bool { return &c.STOMP.NackRequeue }, flag()),
		value("stomp.implicit_connect", func(c *Config) *bool { return &c.STOMP.ImplicitConnect }, flag()),
		value("stomp.hide_server_info", func(c *Config) *bool { return &c.STOMP.HideServer }, flag()),
		bounded(value("stomp.max_frame_size", func(c *Config) *int64 { return &c.STOMP.MaxFrame }, number[int64](1, 1<<40)),
			"0", "4194304"), // with 0, RabbitMQ starts and refuses every frame
		value("web_stomp.ws_frame", func(c *Config) *bool { return &c.STOMP.Web.Binary }, twoWords("text", "binary")),
		value("web_stomp.use_http_auth", func(c *Config) *bool { return &c.STOMP.Web.HTTPLogin }, flag()))
}

func (p *parser) finishSTOMP() {
	p.finishServing(stompFamily())
	if p.c.STOMP.TopicExchange == "" {
		p.fail(errors.New("stomp.default_topic_exchange is empty: name an exchange, or remove the line"))
	}
}

// stompUser converts STOMP's default user from Erlang terms, where one setting holds both the name and the password.
func (c *termConverter) stompUser(value term) {
	login := map[string]string{}
	for _, part := range value.list {
		field, text, _ := pair(part)
		login[field] = text.text
	}
	c.add("stomp.default_user", value, login["login"])
	c.add("stomp.default_pass", value, login["passcode"])
}
