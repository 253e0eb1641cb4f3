package command

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
)

// expression is one of the fixed Erlang expressions that deployment tools send with "rabbitmqctl eval". Warren cannot evaluate Erlang, so
// it matches the text and computes the answer that Erlang would print.
type expression struct {
	// form is the expression without white space, with each string literal emptied. answer gets the literals' contents as texts.
	form   string
	answer func(ctx context.Context, node Client, texts []string) (string, error)
}

func expressions() []expression {
	cluster := func(answer func(admin.Cluster) string) func(context.Context, Client, []string) (string, error) {
		return func(ctx context.Context, node Client, _ []string) (string, error) {
			s, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
			return answer(s), err
		}
	}
	return []expression{
		// Puppet
		{`rabbit_access_control:check_user_pass_login(list_to_binary(""),list_to_binary("")).`, checkLogin},
		{`rabbit_access_control:check_user_pass_login(<<"">>,<<"">>).`, checkLogin},
		{`application:get_env(rabbit,plugins_dir).`, cluster(func(admin.Cluster) string { return "undefined" })},
		// The cluster operator's startup probe
		{`rabbit_nodes:reached_target_cluster_size().`, reachedTargetSize},
		// Scripts that wait for a node
		{`rabbit_nodes:is_running(node(),rabbit).`, isRunning},
		{`rabbit_mnesia:is_clustered().`, cluster(func(s admin.Cluster) string { return strconv.FormatBool(len(s.Nodes) > 1) })},
		{`node().`, cluster(func(s admin.Cluster) string { return erlangAtom(s.Node) })},
		// The health script of docker-library/healthcheck
		{`{true,rabbit_app_booted_and_running}={rabbit:is_booted(node()),rabbit_app_booted_and_running},` +
			`{[],no_alarms}={rabbit:alarms(),no_alarms},[]/=rabbit_networking:active_listeners(),rabbitmq_node_is_healthy.`, isHealthy},
	}
}

func evalCommand() command {
	return command{
		name: "eval", tools: []string{toolCtl}, group: "Operations",
		summary: "Answers the fixed expressions that deployment tools send, and refuses all others",
		usage:   "<expression>", least: 1, most: anyNumber,
		run: func(ctx context.Context, c *call) error {
			form, texts := splitExpression(c.args[0])
			for _, e := range expressions() {
				if e.form != form {
					continue
				}
				node, err := c.client(ctx)
				if err != nil {
					return err
				}
				answer, err := e.answer(ctx, node, texts)
				if err != nil {
					return err
				}
				// In a machine-readable format the value is a boolean, or the text without an atom's quotes.
				var value any = strings.Trim(answer, "'")
				if answer == "true" || answer == "false" {
					value = answer == "true"
				}
				return c.answer(answer, fields{"value": value})
			}
			return errorf(exitUnavailable, "%s", noErlangReason)
		},
	}
}

var (
	erlangString = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"`)
	erlangEscape = regexp.MustCompile(`(?s)\\.`)
	spaceAtSign  = regexp.MustCompile(`\s*(<<|>>|[(),.:"{}\[\]=/])\s*`) // a punctuation mark with the white space around it
	bareAtom     = regexp.MustCompile(`^[a-z][a-zA-Z0-9_@]*$`)
)

// splitExpression returns the form of an expression, as in expression.form, and the contents of its string literals.
func splitExpression(text string) (form string, texts []string) {
	controls := strings.NewReplacer("b", "\b", "d", "\x7f", "e", "\x1b", "f", "\f", "n", "\n", "r", "\r", "s", " ", "t", "\t", "v", "\v")
	form = erlangString.ReplaceAllStringFunc(text, func(quoted string) string {
		plain := erlangEscape.ReplaceAllStringFunc(quoted[1:len(quoted)-1], func(escape string) string {
			return controls.Replace(escape[1:])
		})
		texts = append(texts, plain)
		return `""`
	})
	return spaceAtSign.ReplaceAllString(strings.TrimSpace(form), "$1"), texts
}

func erlangAtom(name string) string {
	if bareAtom.MatchString(name) {
		return name
	}
	return "'" + name + "'"
}

// checkLogin answers a check of a user's password. The answer contains the word "refused" only if the login is denied, so a successful
// answer omits the user's name.
func checkLogin(ctx context.Context, node Client, texts []string) (string, error) {
	err := admin.Authenticate.Do(ctx, node, admin.Credentials{Name: texts[0], Password: texts[1]})
	if admin.CodeOf(err) == admin.CodeDenied {
		return fmt.Sprintf(`{refused,<<%q>>,"user '~ts' - invalid credentials",[<<%[1]q>>]}`, texts[0]), nil
	}
	return "{ok,user}", err
}

func isRunning(ctx context.Context, node Client, _ []string) (string, error) {
	if status, err := admin.Status.Ask(ctx, node, admin.None{}); err != nil || status.State == stoppedState {
		return "false", err
	}
	s, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
	running := false
	for _, n := range s.Nodes {
		running = running || n.Name == s.Node && n.Running()
	}
	return strconv.FormatBool(running), err
}

// isHealthy fails in the cases in which a pattern match of the health script would: if the node is not running, or has an alarm of its own.
func isHealthy(ctx context.Context, node Client, _ []string) (string, error) {
	status, err := admin.Status.Ask(ctx, node, admin.None{})
	switch {
	case err != nil:
		return "", err
	case !status.Running:
		return "", errorf(exitSoftware, "{:badmatch, {false, :rabbit_app_booted_and_running}}: the node is %s", status.State)
	case len(status.Alarms) > 0:
		return "", errorf(exitSoftware, "{:badmatch, :no_alarms}: %s", strings.Join(status.Alarms, ", "))
	}
	return "rabbitmq_node_is_healthy", nil
}

// reachedTargetSize is true once all configured nodes have joined the cluster, and it has a leader.
func reachedTargetSize(ctx context.Context, node Client, _ []string) (string, error) {
	settings, err := admin.Environment.All(ctx, node, admin.None{})
	if err != nil {
		return "", err
	}
	target := 0
	for _, s := range settings {
		if strings.HasPrefix(s.Name, "cluster_formation.classic_config.nodes.") {
			target++
		}
	}
	s, err := admin.ClusterStatus.Ask(ctx, node, admin.None{})
	return strconv.FormatBool(health.ReachedSize(s, target)), err
}
