package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren/ctl/command/internal/rabbitmqadmin"
)

// Manual pages, made from the help texts, in the language of man(7).

// manual writes one page.
type manual struct{ strings.Builder }

// roff escapes text, so that neither a backslash nor a dot or quote at the beginning of a line is read as a roff command.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n.", "\n\\&.", "\n'", "\n\\&'").Replace(text)
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		return `\&` + text
	}
	return text
}

func (m *manual) section(title string) { fmt.Fprintf(m, ".SH %s\n", strings.ToUpper(roff(title))) }

func (m *manual) paragraph(text string) { fmt.Fprintf(m, ".PP\n%s\n", roff(text)) }

// item writes a term in bold, followed by its description.
func (m *manual) item(term, text string) {
	fmt.Fprintf(m, ".TP\n\\fB%s\\fP\n%s\n", roff(term), roff(text))
}

func (m *manual) begin(name, summary, synopsis string) {
	fmt.Fprintf(m, ".TH %s 8 \"\" \"Warren %s\"\n", strings.ToUpper(roff(name)), roff(Version))
	m.section("Name")
	fmt.Fprintf(m, "%s \\- %s\n", roff(name), roff(summary))
	m.section("Synopsis")
	fmt.Fprintf(m, "\\fB%s\\fP %s\n", roff(name), roff(synopsis))
}

// manual is the tool's page: all its commands, with their arguments.
func (t *tool) manual() string {
	m := &manual{}
	m.begin(t.name, "operate a Warren node or cluster", "[--node <node>] [--timeout <timeout>] [--quiet] <command> [<command options>]")
	m.section("Description")
	m.paragraph("The commands, their output and exit statuses are those of RabbitMQ's tool of the same name.")
	for _, group := range t.groups() {
		m.section(group.heading)
		for _, cmd := range group.commands {
			m.item(strings.TrimSpace(cmd.name+" "+cmd.usage), cmd.summary+".")
			for i := 0; i+1 < len(cmd.details); i += 2 {
				fmt.Fprintf(m, ".RS\n")
				m.item(cmd.details[i], cmd.details[i+1])
				fmt.Fprintf(m, ".RE\n")
			}
		}
	}
	m.section("General options")
	fmt.Fprintf(m, ".nf\n%s\n.fi\n", roff(strings.TrimSpace(generalOptions)))
	m.section("See also")
	m.paragraph("warren(8)")
	return m.String()
}

// adminManual is the page of rabbitmqadmin.
func adminManual() string {
	m := &manual{}
	m.begin(toolAdmin, "manage a node over its HTTP API", "[options] subcommand")
	m.section("Description")
	m.paragraph("The commands, options and output are those of RabbitMQ's tool of the same name.")
	fmt.Fprintf(m, ".nf\n%s\n.fi\n", roff(rabbitmqadmin.Help()))
	m.section("See also")
	m.paragraph("warren(8)")
	return m.String()
}

// appManual is the page of warren itself.
func appManual(app *cli.App) string {
	m := &manual{}
	m.begin("warren", app.Usage, "<command> [<options>]")
	m.section("Commands")
	var describe func(prefix string, commands []*cli.Command)
	describe = func(prefix string, commands []*cli.Command) {
		for _, cmd := range commands {
			if cmd.Hidden || cmd.Name == "help" {
				continue
			}
			name := prefix + cmd.Name
			if len(cmd.Subcommands) > 0 {
				describe(name+" ", cmd.Subcommands)
				continue
			}
			m.item(strings.TrimSpace(name+" "+cmd.ArgsUsage), cmd.Usage+". "+cmd.Description)
			for _, f := range cmd.Flags {
				if d, ok := f.(cli.DocGenerationFlag); ok {
					fmt.Fprintf(m, ".RS\n")
					m.item("--"+strings.Join(f.Names(), ", --"), strings.ReplaceAll(d.GetUsage(), "`", ""))
					fmt.Fprintf(m, ".RE\n")
				}
			}
		}
	}
	describe("", app.Commands)
	m.section("Files")
	m.item("/etc/rabbitmq/rabbitmq.conf, /etc/rabbitmq/conf.d/*.conf, /etc/warren/warren.conf, /etc/warren/conf.d/*.conf",
		"the configuration; later files override earlier ones")
	m.section("See also")
	m.paragraph(strings.Join(append(allTools(), toolAdmin), "(8), ") + "(8)")
	return m.String()
}

// serverManual is the page of rabbitmq-server.
func serverManual() string {
	m := &manual{}
	m.begin(rabbitMQServer, "start a Warren node", "[-detached] [<options>]")
	m.section("Description")
	m.paragraph("The command is \"warren server\" under the name that scripts and test fixtures for RabbitMQ call. It has the same options.")
	m.section("See also")
	m.paragraph("warren(8)")
	return m.String()
}

func manCommand(env Env) *cli.Command {
	return &cli.Command{
		Name: "man", Usage: "print the manual page of warren or of a tool", ArgsUsage: "[TOOL]", Hidden: true,
		Action: func(cc *cli.Context) error {
			switch name := cc.Args().First(); {
			case name == "", name == "warren":
				print(env.Stdout, appManual(cc.App))
			case name == toolAdmin:
				print(env.Stdout, adminManual())
			case name == rabbitMQServer:
				print(env.Stdout, serverManual())
			case slices.Contains(allTools(), name):
				print(env.Stdout, newTool(name, name).manual())
			default:
				return &cliUsageError{fmt.Sprintf("no manual page for %q; use one of warren, %s, %s", name, strings.Join(allTools(), ", "), toolAdmin)}
			}
			return nil
		},
	}
}
