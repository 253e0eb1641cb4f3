package command

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// stuckNode is one whose masters do not move.
type stuckNode struct{ admin.Node }

func (stuckNode) Close() error { return nil }

// As in RabbitMQ, the commands succeed.
func TestMastersThatStayAreReported(t *testing.T) {
	node := stuckNode{admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.Status, func(context.Context, admin.None) (admin.NodeStatus, error) {
			return admin.NodeStatus{Name: "a", Running: true}, nil
		}),
		admin.HandleAction(admin.Drain, func(context.Context, admin.None) error { return nil }),
		admin.HandleQuery(admin.Forecast, func(context.Context, admin.Plan) (admin.StopOutcome, error) {
			return admin.StopOutcome{Move: admin.QueueGroup{Count: 7, Queues: []admin.AffectedQueue{{VHost: "/", Name: "q"}}}}, nil
		}),
		admin.HandleList(admin.Rebalance, func(context.Context, admin.RebalanceRequest) ([]admin.NodeMasters, error) {
			return []admin.NodeMasters{{Node: "a", Masters: 7, Stayed: "a keeps 7 masters"}}, nil
		}),
	})}
	for _, line := range []string{"rabbitmq-upgrade drain", "rabbitmq-upgrade post_upgrade", "rabbitmq-queues rebalance all"} {
		var out, errs bytes.Buffer
		status := Main(t.Context(), strings.Fields(line), Env{
			Stdout: &out, Stderr: &errs, Getenv: func(string) string { return "" },
			Hostname: func() (string, error) { return "here", nil },
			Dial:     func(context.Context, Target) (Client, error) { return node, nil },
		}, nil)
		if status != 0 || !strings.Contains(errs.String(), "Warning: a keeps 7 ") {
			t.Errorf("%s: exit status %d and %q", line, status, errs.String())
		}
	}
}

func TestTablesWithBordersHaveNoTerminalCodesInAFile(t *testing.T) {
	node := stuckNode{admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.Status, func(context.Context, admin.None) (admin.NodeStatus, error) {
			return admin.NodeStatus{Name: "a", Running: true}, nil
		}),
		admin.HandleList(admin.Rebalance, func(context.Context, admin.RebalanceRequest) ([]admin.NodeMasters, error) {
			return []admin.NodeMasters{{Node: "a", Masters: 7}}, nil
		}),
		admin.HandleList(admin.ListVHosts, func(context.Context, admin.ObjectName) ([]info.VHost, error) { return []info.VHost{{Name: "qx"}}, nil }),
	})}
	for line, want := range map[string]string{
		"rabbitmq-queues rebalance all":                    "│ a         │ 0                       │ 7 ",
		"rabbitmqctl list_vhosts --formatter pretty_table": "┌──────┐\n│ name │\n├──────┤\n│ qx   │\n└──────┘\n",
	} {
		file, err := os.Create(t.TempDir() + "/out")
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		Main(t.Context(), strings.Fields(line), Env{
			Stdout: file, Stderr: file, Getenv: func(string) string { return "" },
			Hostname: func() (string, error) { return "here", nil },
			Dial:     func(context.Context, Target) (Client, error) { return node, nil },
		}, nil)
		if text := contentOf(t, file.Name()); strings.Contains(text, "\x1b") || !strings.Contains(text, want) {
			t.Errorf("%s prints %q", line, text)
		}
	}
}
