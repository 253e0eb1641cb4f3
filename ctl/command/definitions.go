package command

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/command/internal/outfile"
	"warren/ctl/definitions"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/broker/config"
)

// This file implements export_definitions and import_definitions, which write and read RabbitMQ's JSON format.

const groupDefinitions = "Definitions"

func definitionCommands() []command {
	return []command{exportDefinitionsCommand(), importDefinitionsCommand(), adoptCommand()}
}

func checkDefinitionFormat(c *call) error {
	switch c.text["format"] {
	case "", "json":
		return nil
	case "erlang":
		return &usageError{status: exitDataErr, text: "Bad argument: Warren reads and writes definitions in JSON only"}
	}
	return &usageError{status: exitDataErr, text: "Bad argument: Format should be either json or erlang"}
}

func definitionFlags() []flag {
	return []flag{{"format", 0, flagText}, {"skip-if-unchanged", 0, flagBool}, {"skip-unsupported", 0, flagBool}, {"map-node", 0, flagText}}
}

func exportDefinitionsCommand() command {
	return command{
		name: "export_definitions", tools: []string{toolCtl}, group: groupDefinitions,
		summary: "Writes users, virtual hosts, permissions, policies, queues, exchanges and bindings to a JSON file",
		usage:   `<file_path | "-"> [--format <json | erlang>] [--timeout <timeout>]`,
		details: []string{
			"<file>", "file to write; - is standard output",
			"--format", "file format; only json is supported",
		},
		guides: []string{"definitions"}, flags: definitionFlags()[:1], least: 1, most: 1, running: true,
		check: func(c *call) error {
			if err := checkDefinitionFormat(c); err != nil {
				return err
			}
			dir := filepath.Dir(c.args[0])
			if info, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) || (err == nil && !info.IsDir()) {
				return &usageError{status: exitDataErr, text: fmt.Sprintf("Bad argument: Directory %s does not exist", dir)}
			}
			return nil
		},
		banner: func(c *call) []string {
			if c.args[0] == "-" {
				return nil
			}
			return []string{fmt.Sprintf(`Exporting definitions in JSON to a file at "%s" ...`, c.args[0])}
		},
		run: withClient(exportDefinitions),
	}
}

func exportDefinitions(ctx context.Context, c *call, node Client) error {
	var b bytes.Buffer
	err := definitions.Write(&b, Version, func(add func(admin.Definition) error) error {
		return admin.ExportDefinitions.Each(ctx, node, admin.None{}, add)
	})
	if err != nil {
		return err
	}
	if c.args[0] == "-" {
		print(c.env.Stdout, b.String()+"\n")
		return nil
	}
	// The file contains password hashes, so only one user may read it. That is the node's user, since the node may be told to load it.
	owners := []string{nodeCookieFile(c.env, c.target()), filepath.Dir(c.args[0])}
	if err := outfile.Write(c.args[0], b.Bytes(), outfile.New{Mode: 0o600, OwnerFrom: owners}); err != nil {
		return errorf(exitSoftware, "%v", err)
	}
	return c.done()
}

func importDefinitionsCommand() command {
	return command{
		name: "import_definitions", tools: []string{toolCtl}, group: groupDefinitions,
		summary: "Imports a JSON file of definitions, exported by Warren or RabbitMQ 3.8 to 4.x",
		usage: `<file_path | "-"> [--dry-run] [--skip-unsupported] [--map-node <old=new,…>] [--vhost <vhost>] ` +
			`[--format <json | erlang>] [--skip-if-unchanged] [--timeout <timeout>]`,
		details: []string{
			"[file]", "Local file path to load from. If omitted or a dash, load from stdin.",
			"--dry-run", "says what an import would change, ignore and refuse, and changes nothing",
			"--skip-unsupported", "skips refused definitions instead of failing the whole import",
			"--map-node", "replaces node names in policies with the names of this cluster's nodes",
			"--vhost", "virtual host of objects that name none, as in the export of a single virtual host",
			"--format", "file format; only json is supported",
			"--skip-if-unchanged", "has no effect: the file is always imported; see --dry-run",
		},
		guides: []string{"definitions"}, flags: definitionFlags(), most: 1, running: true, dryRun: true,
		check: func(c *call) error {
			if err := checkDefinitionFormat(c); err != nil {
				return err
			}
			if name := definitionFile(c); name != "" {
				if _, err := os.Stat(name); errors.Is(err, os.ErrNotExist) { // reading the file reports any other error
					return &usageError{status: exitDataErr, text: fmt.Sprintf("Bad argument: File %s does not exist", name)}
				}
			}
			return nil
		},
		banner: line(func(c *call) string {
			if name := definitionFile(c); name != "" {
				return fmt.Sprintf(`Importing definitions in JSON from a file at "%s" ...`, name)
			}
			return "Importing definitions in JSON from standard input ..."
		}),
		run: withClient(importDefinitions),
	}
}

// definitionFile returns the name of the file to import, or "" for standard input.
func definitionFile(c *call) string {
	if len(c.args) == 0 || c.args[0] == "-" {
		return ""
	}
	return c.args[0]
}

func readDefinitions(c *call) ([]byte, error) {
	in := c.env.Stdin
	if name := definitionFile(c); name != "" {
		f, err := os.Open(name)
		if err != nil {
			return nil, errorf(exitSoftware, "%v", err)
		}
		defer f.Close() // it was only read
		in = f
	}
	if in == nil {
		return nil, nil
	}
	text, err := textfile.ReadAll(in, cmp.Or(definitionFile(c), "the input"), admin.MaxDefinitions)
	if err != nil {
		return nil, errorf(exitSoftware, "read the definitions: %v", err)
	}
	return text, nil
}

// parseDefinitions validates the text of a definitions file before it is sent to a node. Its errors are worded as those of RabbitMQ's tool.
func parseDefinitions(text []byte) error {
	_, err := definitions.Parse(text)
	var syntax *definitions.SyntaxError
	switch {
	case errors.As(err, &syntax):
		fault := fmt.Sprint(syntax.Err)
		if syntax.Found != "" {
			fault = fmt.Sprintf("{:unexpected_token, %q}", syntax.Found)
		}
		return errorf(exitDataErr, "Failed to deserialise input (format: JSON) (error: %s)%s", fault, syntax.Place)
	case errors.Is(err, definitions.ErrNoObject):
		return errorf(exitSoftware, "{:badmap, %s}\n", strings.TrimSpace(string(text)))
	case err != nil:
		return errorf(exitDataErr, "%v", err)
	}
	return nil
}

func importDefinitions(ctx context.Context, c *call, node Client) error {
	text, err := readDefinitions(c)
	if err == nil {
		err = parseDefinitions(text)
	}
	if err != nil {
		return err
	}
	f := admin.DefinitionsFile{VHost: c.text["vhost"], DryRun: c.set["dry-run"], SkipUnsupported: c.set["skip-unsupported"]}
	if f.MapNodes, err = config.ParseNodeMap(c.text["map-node"]); err != nil {
		return errorf(exitUsage, "--map-node: %v", err)
	}
	if f.Packed, err = admin.PackDefinitions(text); err != nil {
		return err
	}
	report, err := admin.ApplyDefinitions.Ask(ctx, node, f)
	if err != nil {
		return err
	}
	return c.reportImport(&report)
}

// reportImport prints what an import did or would do. After a real import the report goes to standard error, so that standard output stays
// as scripts expect it from RabbitMQ. The report of a dry run is the command's result, and goes to standard output.
func (c *call) reportImport(r *admin.ImportReport) error {
	dry, refused := c.set["dry-run"], r.Refused > 0 && !c.set["skip-unsupported"]
	if dry && c.format == format.FormatJSON {
		if err := c.printJSON(r); err != nil {
			return err
		}
	} else {
		out := c.env.Stderr
		if dry {
			out = c.env.Stdout
		}
		for _, l := range r.Lines {
			print(out, l.String()+"\n")
		}
		if r.OmittedLines > 0 {
			print(out, fmt.Sprintf("%d more lines\n", r.OmittedLines))
		}
		c.warnOfEffects(r.Effects)
		if dry || len(r.Lines) > 0 || c.showsRemarks() {
			print(out, r.Summary()+"\n")
		}
	}
	switch {
	case refused:
		return errorf(exitUnavailable, "Nothing was imported. Correct what is refused, or leave it out with --skip-unsupported")
	case dry, c.set["quiet"], c.set["silent"]:
		return nil
	}
	return c.message("Successfully started definition import. This process is asynchronous and can take some time.")
}
