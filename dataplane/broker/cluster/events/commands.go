package events

import (
	"strings"

	"warren/metadata/state"
)

// Executed publishes the events of a command that this node has proposed successfully. They are derived from the command, because the
// resulting changes of the metadata do not say which user, permission, policy or parameter is meant. Passwords are left out, and so are the
// values of parameters, which may contain passwords.
func (s *Stream) Executed(cmd state.Command, author string) {
	if !s.hasAudience(false) { // false: the events are not shared, since only the proposing node sees them
		return
	}
	publish := func(name string, fields ...any) { s.Publish(name, append(fields, authorField, authorOf(author))...) }
	switch c := cmd.(type) {
	case *state.Import:
		for _, data := range c.Commands {
			if part, _, _, err := state.Decode(data); err == nil {
				s.Executed(part, author)
			}
		}
	case *state.PutUser:
		publish("user.created", "name", c.User.Name)
	case *state.SetUserPassword:
		name := "user.password.changed"
		if len(c.PasswordHash) == 0 {
			name = "user.password.cleared"
		}
		publish(name, "name", c.Name)
	case *state.SetUserTags:
		publish("user.tags.set", "name", c.Name, "tags", strings.Join(c.Tags, ","))
	case *state.SetPermission:
		p := c.Permission
		publish("permission.created", "user", p.User, "vhost", p.Vhost, "configure", p.Configure, "write", p.Write, "read", p.Read)
	case *state.ClearPermission:
		publish("permission.deleted", "user", c.User, "vhost", c.Vhost)
	case *state.SetTopicPermission:
		p := c.Permission
		publish("topic.permission.created", "user", p.User, "vhost", p.Vhost, "exchange", p.Exchange, "write", p.Write, "read", p.Read)
	case *state.ClearTopicPermission:
		publish("topic.permission.deleted", "user", c.User, "vhost", c.Vhost)
	case *state.SetPolicy:
		p := c.Policy
		publish(policyEvent(c.Operator, "set"), "name", p.Name, "vhost", p.Vhost, "pattern", p.Pattern, "priority", int64(p.Priority),
			"apply-to", string(p.ApplyTo), "definition", string(p.Definition.JSON()))
	case *state.ClearPolicy:
		publish(policyEvent(c.Operator, "cleared"), "name", c.Name, "vhost", c.Vhost)
	case *state.SetParameter:
		publish("parameter.set", "name", c.Name, "vhost", c.Vhost, "component", c.Component)
	case *state.ClearParameter:
		publish("parameter.cleared", "name", c.Name, "vhost", c.Vhost, "component", c.Component)
	case *state.AlterQueue:
		publish("queue.altered", "name", c.Name, "vhost", c.Vhost, "durable", c.To.Durable)
	case *state.PauseQueue:
		name := "queue.resumed"
		if c.On {
			name = "queue.paused"
		}
		publish(name, "name", c.Queue, "vhost", c.Vhost)
	case *state.SetVhostLimits:
		name := "vhost.limits.set"
		if len(c.Limits) == 0 {
			name = "vhost.limits.cleared"
		}
		publish(name, "name", "limits", "vhost", c.Vhost)
	}
}

func policyEvent(operator bool, verb string) string {
	if operator {
		return "operator.policy." + verb
	}
	return "policy." + verb
}
