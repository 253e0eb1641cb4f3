package export

import (
	"encoding/json"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// vhostJSON is a virtual host in a definitions file.
type vhostJSON struct {
	Limits   []any        `json:"limits"` // name and value pairs; an import reads the limits from the parameters instead
	Metadata metadataJSON `json:"metadata"`
	Name     string       `json:"name"`
}

type metadataJSON struct {
	DefaultQueueType string    `json:"default_queue_type,omitempty"`
	Description      string    `json:"description"`
	Tags             info.Tags `json:"tags"`
	Protected        bool      `json:"protected_from_deletion,omitempty"`
}

// exchangeJSON leaves internal out where it is false, as RabbitMQ's tool does.
type exchangeJSON struct {
	info.Exchange
	Internal bool `json:"internal,omitempty"`
}

// exporter encodes definitions and passes them to row, until the first error.
type exporter struct {
	row func(admin.Definition) error
	err error
}

// add encodes v as a definition of a section, and passes it to row. It does nothing after an error.
func (e *exporter) add(section string, v any) {
	if e.err != nil {
		return
	}
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	e.err = enc.Encode(v)
	if e.err == nil {
		e.err = e.row(admin.Definition{Section: section, JSON: strings.TrimSuffix(b.String(), "\n")})
	}
}

// Definitions calls row for each definition in the metadata, which it reads through view.
func Definitions(view func(func(*state.State)), row func(admin.Definition) error) error {
	e := &exporter{row: row}
	var steps []func()
	view(func(s *state.State) { // the records are immutable, so the slow encoding happens after the lock is released
		for _, v := range s.Vhosts() {
			policies, operators := s.Policies(v.Name, false), s.Policies(v.Name, true)
			queues, exchanges, bindings := s.VhostQueues(v.Name), s.Exchanges(v.Name), s.Bindings(v.Name)
			limits, parameters := s.VhostLimits(v.Name), VisibleParameters(s, v.Name)
			steps = append(steps, func() {
				e.vhost(v, limits)
				for _, p := range parameters {
					e.add(admin.SectionParameters, Parameter(p))
				}
				e.policies(policies, operators)
				e.topology(queues, exchanges, bindings)
			})
		}
		users, permissions, topics, globals := s.Users(), s.AllPermissions(), s.TopicPermissions(), s.Globals()
		limits := map[string]*state.Limits{}
		for _, l := range s.AllUserLimits() {
			limits[l.Owner] = l
		}
		steps = append(steps, func() { e.users(users, limits, permissions, topics, globals) })
	})
	for _, step := range steps {
		step()
	}
	return e.err
}

// users exports the users, their permissions, and the global parameters that are not the cluster's internal records.
func (e *exporter) users(users []*state.User, limits map[string]*state.Limits, permissions []*state.Permission,
	topics []*state.TopicPermission, globals []*state.Global,
) {
	for _, u := range users {
		e.add(admin.SectionUsers, User(u, limits[u.Name]))
	}
	for _, p := range permissions {
		e.add(admin.SectionPermissions, info.Permission{User: p.User, VHost: p.Vhost, Configure: p.Configure, Write: p.Write, Read: p.Read})
	}
	for _, p := range topics {
		e.add(admin.SectionTopicPermissions, info.TopicPermission{User: p.User, VHost: p.Vhost, Exchange: p.Exchange, Write: p.Write, Read: p.Read})
	}
	for _, g := range globals {
		if !admin.IsInternalParameter(g.Name) {
			e.add(admin.SectionGlobals, info.Parameter{Name: g.Name, Value: info.JSON(g.Value)})
		}
	}
}

// vhost exports a virtual host, and its limits as a runtime parameter, as RabbitMQ does.
func (e *exporter) vhost(v *state.Vhost, limits *state.Limits) {
	pairs := []any{}
	if limits != nil {
		for _, l := range limits.Limits {
			pairs = append(pairs, []any{l.Name, l.Value})
		}
	}
	e.add(admin.SectionVHosts, vhostJSON{
		Limits: pairs, Name: v.Name,
		Metadata: metadataJSON{DefaultQueueType: v.DefaultQueueType, Description: v.Description, Tags: v.Tags, Protected: v.Protected},
	})
	if limits != nil {
		e.add(admin.SectionParameters, info.Parameter{
			Component: check.ComponentLimits, Name: "limits", VHost: v.Name, Value: info.JSON(Limits(limits)),
		})
	}
}

// policies exports the policies, and the operator policies as runtime parameters, as RabbitMQ does.
func (e *exporter) policies(policies, operators []*state.Policy) {
	for _, p := range policies {
		e.add(admin.SectionPolicies, Policy(p))
	}
	for _, p := range operators {
		value, err := json.Marshal(check.PolicyJSON{
			ApplyTo: string(p.ApplyTo), Definition: json.RawMessage(p.Definition.JSON()), Pattern: p.Pattern, Priority: p.Priority,
		})
		if err != nil {
			e.err = err
			return
		}
		e.add(admin.SectionParameters, info.Parameter{Component: check.ComponentOperator, Name: p.Name, VHost: p.Vhost, Value: info.JSON(value)})
	}
}

// topology exports queues, exchanges and bindings. It leaves out exclusive queues with their bindings, predeclared exchanges and bindings
// of the default exchange. It includes internal exchanges, which RabbitMQ's export loses.
func (e *exporter) topology(queues []*state.Queue, exchanges []*state.Exchange, bindings []*state.Binding) {
	exclusive := map[string]bool{}
	for _, q := range queues {
		exclusive[q.Name] = q.Exclusive
		if _, holding := q.HoldingExchange(); !holding && !q.Exclusive && !q.IsTable() { // a holding queue is created with its exchange
			e.add(admin.SectionQueues, check.QueueJSON{
				Arguments: field.DescribeTable(q.Arguments), AutoDelete: q.AutoDelete, Durable: q.Durable, Name: q.Name, Type: q.DeclaredType().String(), VHost: q.Vhost,
				Protected: q.Protected,
			})
		}
	}
	for _, x := range exchanges {
		if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
			out := exchangeJSON{Exchange(x), x.Internal}
			out.Policy = ""
			e.add(admin.SectionExchanges, out)
		}
	}
	for _, b := range bindings {
		if b.Kind != state.KindQueue || !exclusive[b.Destination] {
			e.add(admin.SectionBindings, Binding(b))
		}
	}
}
