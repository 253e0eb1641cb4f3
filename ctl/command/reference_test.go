package command

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"warren/ctl/command/internal/rabbitmqadmin"
	"warren/ctl/server/launch"
	"warren/integration/repository/recorded"
)

// appCommands visits the commands of warren itself.
func appCommands(visit func(name string, cmd *cli.Command)) {
	var walk func(prefix string, all []*cli.Command)
	walk = func(prefix string, all []*cli.Command) {
		for _, cmd := range all {
			if len(cmd.Subcommands) > 0 {
				walk(prefix+" "+cmd.Name, cmd.Subcommands)
			} else if cmd.Name != "help" {
				visit(prefix+" "+cmd.Name, cmd)
			}
		}
	}
	walk("warren", newApp("warren", Env{}, func(context.Context, launch.Config) error { return nil }).Commands)
}

// columnsOf are the columns that the help of a command names.
func columnsOf(cmd command) []string {
	for _, detail := range cmd.details {
		if list, ok := strings.CutPrefix(detail, "must be one of "); ok && strings.Contains(cmd.usage, "<column>") {
			return strings.Split(list, ", ")
		}
	}
	return nil
}

func TestGeneratedCommands(t *testing.T) {
	page := "## warren\n\n" + recorded.Header("command", "")
	appCommands(func(name string, cmd *cli.Command) {
		if !cmd.Hidden {
			page += recorded.Row("`"+strings.TrimSpace(name+" "+cmd.ArgsUsage)+"`", cmd.Usage)
		}
	})
	general := regexp.MustCompile(` ?\[--(timeout <timeout>|no-table-headers)\]`)
	listed, columns := map[string]bool{}, ""
	for _, name := range allTools() {
		page += "\n## " + name + "\n"
		var shared []string
		for _, group := range newTool(name, name).groups() {
			rows := ""
			for _, cmd := range group.commands {
				usage := strings.TrimSpace(cmd.name + " " + strings.TrimSpace(general.ReplaceAllString(cmd.usage, "")))
				if listed[usage+cmd.summary] {
					shared = append(shared, cmd.name)
					continue
				}
				listed[usage+cmd.summary] = true
				rows += recorded.Row("`"+usage+"`", cmd.summary)
				if all := columnsOf(cmd); all != nil {
					columns += recorded.Row("`"+cmd.name+"`", "`"+strings.Join(all, "`, `")+"`")
				}
			}
			if rows != "" {
				page += "\n" + recorded.Header(group.heading, "") + rows
			}
		}
		if shared != nil {
			slices.Sort(shared)
			page += "\nAs above: `" + strings.Join(shared, "`, `") + "`.\n"
		}
	}
	page += "\n## Columns\n\n" + recorded.Header("command", "columns") + columns
	recorded.Section(t, "../../docs/reference/commands.md", "commands", page)
}

func TestReleasedCommands(t *testing.T) {
	var names []string
	options := func(prefix string, all []flag) {
		for _, f := range all {
			names = append(names, prefix+" --"+f.name)
			if f.short != 0 {
				names = append(names, prefix+" -"+string(f.short))
			}
		}
	}
	options("every tool", generalFlags())
	for _, cmd := range commands() {
		for _, tool := range cmd.tools {
			names = append(names, tool+" "+cmd.name)
			options(tool+" "+cmd.name, cmd.flags)
		}
		for _, column := range columnsOf(cmd) {
			names = append(names, "column "+cmd.name+" "+column)
		}
	}
	appCommands(func(name string, cmd *cli.Command) {
		names = append(names, name)
		for _, f := range cmd.Flags {
			for _, option := range f.Names() {
				names = append(names, name+" --"+option)
			}
		}
	})
	names = append(names, adminNames()...)
	recorded.OnlyGrows(t, "testdata/released.txt", names)
}

// adminNames are the options, subcommands and arguments in the help of rabbitmqadmin.
func adminNames() (names []string) {
	options, subcommands, _ := strings.Cut(rabbitmqadmin.Help(), "Subcommands:")
	for _, m := range regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+)`).FindAllStringSubmatch(options, -1) {
		names = append(names, strings.TrimSpace(toolAdmin+" "+m[1]), toolAdmin+" "+m[2])
	}
	argument := regexp.MustCompile(`([\w-]+)=`)
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z]+)(?: ([a-z_|]+)(?: |$))?(.*)$`).FindAllStringSubmatch(subcommands, -1) {
		for kind := range strings.SplitSeq(m[2], "|") {
			name := strings.TrimSpace(toolAdmin + " " + m[1] + " " + kind)
			names = append(names, name)
			for _, a := range argument.FindAllStringSubmatch(m[3], -1) {
				names = append(names, name+" "+a[0])
			}
		}
	}
	return names
}
