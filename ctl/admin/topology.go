package admin

import "warren/dataplane/base/info"

// Requests about virtual hosts, exchanges, bindings and policies. Changes return when every node that can be reached has applied them.
const (
	// ListExchanges and ListBindings list nothing for a virtual host that does not exist. The implicit bindings of the default exchange
	// are among the bindings. With a Name, ListExchanges lists only that exchange.
	ListExchanges List[ObjectName, info.Exchange]   = "list_exchanges"
	ListBindings  List[BindingFilter, info.Binding] = "list_bindings"

	// ListVHosts lists all virtual hosts, or only the one that VHost names.
	ListVHosts List[ObjectName, info.VHost] = "list_vhosts"
	// PutVHost creates a virtual host. It changes nothing if there is one of that name. Error: CodeRefused for an unknown queue type.
	PutVHost Action[info.VHost] = "put_vhost"
	// Protect switches the protection of a queue or a virtual host against deletion on or off. Errors: CodeNoSuchVHost, CodeNotFound,
	// CodeRefused for a queue that deletes itself.
	Protect Action[Protection] = "protect_from_deletion"
	// PauseQueue stops a queue's deliveries until ResumeQueue. Errors: CodeNoSuchVHost, CodeNotFound, CodeRefused.
	PauseQueue  Action[ObjectName] = "pause_queue"
	ResumeQueue Action[ObjectName] = "resume_queue"
	// SetVHostTags replaces the tags of a virtual host. Error: CodeNoSuchVHost.
	SetVHostTags Action[info.VHost] = "set_vhost_tags"
	// SetEventExchange creates amq.rabbitmq.event in the virtual host that the node is configured with, or deletes it.
	SetEventExchange Action[Switch] = "set_event_exchange"
	// SetTracing turns the firehose of a virtual host on or off. Error: CodeNoSuchVHost.
	SetTracing Action[info.VHost] = "set_tracing"
	// ExchangeDependents returns the queues and exchanges that send dead letters or unroutable messages to an exchange.
	ExchangeDependents Query[ObjectName, info.ExchangeDependents] = "exchange_dependents"
	// DeleteVHost deletes a virtual host with everything in it, and closes its connections. Error: CodeNoSuchVHost.
	DeleteVHost Action[VHostDeletion] = "delete_vhost"

	// SetPolicy creates or replaces a policy. Errors: CodeNoSuchVHost, CodeBadJSON (Definition is not JSON), CodeValidation with RabbitMQ's
	// text.
	SetPolicy Action[info.Policy] = "set_policy"
	// ClearPolicy removes a policy. Errors: CodeNoSuchVHost, CodeNotFound.
	ClearPolicy Action[ObjectName] = "clear_policy"
	// ListPolicies lists the policies of a virtual host by ascending priority, then by name, or only the one that Name names.
	// Error: CodeNoSuchVHost.
	ListPolicies List[ObjectName, info.Policy] = "list_policies"

	// These three are SetPolicy, ClearPolicy and ListPolicies for operator policies.
	SetOperatorPolicy    Action[info.Policy]           = "set_operator_policy"
	ClearOperatorPolicy  Action[ObjectName]            = "clear_operator_policy"
	ListOperatorPolicies List[ObjectName, info.Policy] = "list_operator_policies"
)

// Protection says what is, or is no longer, protected from deletion: a queue, or with an empty Queue a virtual host.
type Protection struct {
	VHost string `msgpack:"vhost"`
	Queue string `msgpack:"queue"`
	On    bool   `msgpack:"on"`
}

// VHostDeletion says which virtual host to delete.
type VHostDeletion struct {
	Name string `msgpack:"name"`
	// ForGood destroys the virtual host at once, so that it cannot be undeleted.
	ForGood bool `msgpack:"for_good,omitempty"`
}

// BindingFilter selects the bindings of a virtual host for ListBindings: those to one destination if Kind is set, or else those from one
// exchange if Source is set, or else all.
type BindingFilter struct {
	VHost       string `msgpack:"vhost"`
	Source      string `msgpack:"source,omitempty"`
	Kind        string `msgpack:"kind,omitempty"` // of the destination: queue or exchange
	Destination string `msgpack:"destination,omitempty"`
}
