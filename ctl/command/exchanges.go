package command

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
)

// Commands about exchanges and bindings.

func exchangeColumns() []column[info.Exchange] {
	type x = info.Exchange
	return []column[x]{
		knownColumn("name", func(x x) any { return x.Name }),
		knownColumn("type", func(x x) any { return format.Atom(x.Type) }),
		knownColumn("durable", func(x x) any { return x.Durable }),
		knownColumn("auto_delete", func(x x) any { return x.AutoDelete }),
		knownColumn("internal", func(x x) any { return x.Internal }),
		knownColumn("arguments", func(x x) any { return argumentTable(x.Arguments) }),
		knownColumn("policy", func(x x) any { return x.Policy }),
	}
}

func listExchangesCommand() command {
	return command{
		name: "list_exchanges", tools: readOnlyTools(), group: "Exchanges and bindings",
		summary: "Lists exchanges",
		usage:   "[--vhost <vhost>] [--no-table-headers] [<column> ...] [--timeout <timeout>]",
		details: []string{"<column>", columnNames(exchangeColumns())},
		most:    anyNumber,
		running: true,
		check:   checkColumns(exchangeColumns()),
		banner:  func(c *call) []string { return []string{fmt.Sprintf("Listing exchanges for vhost %s ...", c.vhost)} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			chosen, err := chooseColumns(exchangeColumns(), c.args, []string{"name", "type"})
			if err != nil {
				return err
			}
			all, err := admin.ListExchanges.All(ctx, node, admin.ObjectName{VHost: c.vhost})
			if err != nil {
				return err
			}
			return printRows(c, chosen, all, false)
		}),
	}
}

func bindingColumns() []column[info.Binding] {
	type b = info.Binding
	return []column[b]{
		knownColumn("source_name", func(b b) any { return b.Source }),
		knownColumn("source_kind", func(b) any { return format.Atom("exchange") }),
		knownColumn("destination_name", func(b b) any { return b.Destination }),
		knownColumn("destination_kind", func(b b) any { return format.Atom(b.DestinationKind) }),
		knownColumn("routing_key", func(b b) any { return b.RoutingKey }),
		knownColumn("arguments", func(b b) any { return argumentTable(b.Arguments) }),
	}
}

func listBindingsCommand() command {
	return command{
		name: "list_bindings", tools: readOnlyTools(), group: "Exchanges and bindings",
		summary: "Shows the bindings of a virtual host, a row each",
		usage:   "[--vhost <vhost>] [--no-table-headers] [<column> ...] [--timeout <timeout>]",
		details: []string{"<column>", columnNames(bindingColumns())},
		most:    anyNumber,
		running: true,
		check:   checkColumns(bindingColumns()),
		banner:  func(c *call) []string { return []string{fmt.Sprintf("Listing bindings for vhost %s...", c.vhost)} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			standard := headers(bindingColumns())
			chosen, err := chooseColumns(bindingColumns(), c.args, standard)
			if err != nil {
				return err
			}
			all, err := admin.ListBindings.All(ctx, node, admin.BindingFilter{VHost: c.vhost})
			if err != nil {
				return err
			}
			return printRows(c, chosen, all, false)
		}),
	}
}
