package export

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// Exchange describes an exchange.
func Exchange(x *state.Exchange) info.Exchange {
	return info.Exchange{
		Name: x.Name, VHost: x.Vhost, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
		Arguments: field.DescribeTable(x.Arguments), Policy: x.Policy,
	}
}

// Binding describes a binding.
func Binding(b *state.Binding) info.Binding {
	return info.Binding{
		VHost: b.Vhost, Source: b.Source, Destination: b.Destination, DestinationKind: string(b.Kind), RoutingKey: b.RoutingKey,
		Arguments: field.DescribeTable(b.Arguments),
	}
}

// Policy describes a policy.
func Policy(p *state.Policy) info.Policy {
	return info.Policy{
		VHost: p.Vhost, Name: p.Name, Pattern: p.Pattern, ApplyTo: string(p.ApplyTo), Definition: info.JSON(p.Definition.JSON()),
		Priority: p.Priority,
	}
}

// User describes a user; limits may be nil.
func User(u *state.User, limits *state.Limits) info.User {
	out := info.User{
		Name: u.Name, PasswordHash: base64.StdEncoding.EncodeToString(u.PasswordHash), Algorithm: u.HashingAlgorithm(), Tags: u.Tags,
		Limits: map[string]int64{},
	}
	if out.Algorithm == "" {
		out.Algorithm = state.HashSHA256
	}
	if limits != nil {
		for _, l := range limits.Limits {
			out.Limits[l.Name] = l.Value
		}
	}
	return out
}

// Limits writes limits as a JSON object, which is empty if l is nil.
func Limits(l *state.Limits) string {
	var b strings.Builder
	b.WriteByte('{')
	if l != nil {
		for i, one := range l.Limits {
			if i > 0 {
				b.WriteByte(',')
			}
			fmt.Fprintf(&b, "%q:%d", one.Name, one.Value)
		}
	}
	b.WriteByte('}')
	return b.String()
}

// Parameter describes a runtime parameter.
func Parameter(p *state.Parameter) info.Parameter {
	return info.Parameter{Component: p.Component, Name: p.Name, VHost: p.Vhost, Value: info.JSON(p.Value)}
}

// VisibleParameters returns the parameters of a virtual host that operators may see. It leaves out the record of an adoption,
// which is internal and holds an administrator's password.
func VisibleParameters(s *state.State, vhost string) []*state.Parameter {
	return slices.DeleteFunc(slices.Clone(s.Parameters(vhost)), func(p *state.Parameter) bool { return p.Component == state.ComponentAdoption })
}
