package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"warren/ctl/admin"
)

// This file has helpers that many commands share: for banners (the lines that announce what a command is about to do), for wording errors
// exactly as RabbitMQ's tools do, and for reading passwords.

// readOnlyTools returns the tools that offer the read-only commands.
func readOnlyTools() []string { return []string{toolCtl, toolDiagnostics} }

// change builds the run function of a command that changes something and has no output of its own.
func change(do func(context.Context, *call, Client) error) func(context.Context, *call) error {
	return withClient(func(ctx context.Context, c *call, node Client) error {
		if err := do(ctx, c, node); err != nil {
			return err
		}
		return c.done()
	})
}

// line makes a banner of one line.
func line(text func(*call) string) func(*call) []string {
	return func(c *call) []string { return []string{text(c)} }
}

// named makes a banner of one line with the first argument in quotes.
func named(form string) func(*call) []string {
	return line(func(c *call) string { return fmt.Sprintf(form, c.args[0]) })
}

// table prints a complete list of rows with the given columns.
func table[R any](c *call, rows []R, columns ...column[R]) error {
	return printRows(c, columns, rows, true)
}

// bracketed formats words as banners list them: [a, b].
func bracketed(words []string) string { return "[" + strings.Join(words, ", ") + "]" }

// notFoundAsText rewords the error for a missing user or vhost as the plain sentence that RabbitMQ's permission commands print.
func notFoundAsText(err error) error {
	if refused, ok := errors.AsType[*admin.Error](err); ok {
		switch refused.Code {
		case admin.CodeNoSuchUser:
			return errorf(exitNoUser, "User %s does not exist", refused.Text)
		case admin.CodeNoSuchVHost:
			return errorf(exitUnavailable, "Virtual host %s does not exist", refused.Text)
		}
	}
	return err
}

// noUserAsTerm rewords the error for a missing user as the Erlang term that some of RabbitMQ's commands print.
func noUserAsTerm(err error) error {
	var refused *admin.Error
	if errors.As(err, &refused) && refused.Code == admin.CodeNoSuchUser {
		return errorf(exitUnavailable, "{:no_such_user, %q}", refused.Text)
	}
	return err
}

// rewordBadRegexp rewords the error for an invalid regular expression as RabbitMQ prints it. quote is a parameter because RabbitMQ's two
// commands use different quotes.
func rewordBadRegexp(err error, quote string) error {
	var refused *admin.Error
	if errors.As(err, &refused) && refused.Code == admin.CodePattern {
		if parts := strings.SplitN(refused.Text, "\n", 3); len(parts) == 3 {
			return errorf(exitUnavailable, "{:invalid_regexp, %[1]s%[2]s%[1]s, {'%[3]s', %[4]s}}", quote, parts[0], parts[1], parts[2])
		}
	}
	return err
}

// maxPassword bounds what is read from standard input as a password.
const maxPassword = 64 << 10

// password returns argument i. If that is missing, it prompts for the password and reads the first line of standard input.
func (c *call) password(i int) (string, error) {
	if len(c.args) > i {
		return c.args[i], nil
	}
	print(c.env.Stdout, "Password: ")
	text := ""
	if c.env.Stdin != nil {
		read, err := bufio.NewReader(io.LimitReader(c.env.Stdin, maxPassword+1)).ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return "", fmt.Errorf("read the password: %w", err)
		}
		text = strings.TrimRight(read, "\r\n")
		if len(text) > maxPassword {
			return "", errorf(exitSoftware, "the password is longer than the limit of %d bytes", maxPassword)
		}
	}
	print(c.env.Stdout, "\n")
	if text == "" {
		return "", errorf(exitSoftware, "Password is not provided via argument or stdin")
	}
	return text, nil
}
