package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/locate"
)

// Exit statuses of the tools: those of sysexits.h, used as RabbitMQ's tools use them.
const (
	exitOK          = 0
	exitFormatter   = 1  // an unknown formatter
	exitDrift       = 2  // a dry run of warren apply has found differences
	exitUsage       = 64 // EX_USAGE
	exitDataErr     = 65 // EX_DATAERR
	exitNoUser      = 67 // EX_NOUSER
	exitUnavailable = 69 // EX_UNAVAILABLE
	exitSoftware    = 70 // EX_SOFTWARE
	exitIOErr       = 74 // EX_IOERR: a bucket cannot be reached or refuses
	exitTempFail    = 75 // EX_TEMPFAIL: a timeout
	exitNoPerm      = 77 // EX_NOPERM
	exitConfig      = 78 // EX_CONFIG
)

// exitError ends a command with an exit status. Its text is printed unchanged to standard error, followed by a newline.
type exitError struct {
	status int
	text   string
}

// Error implements error.
func (e *exitError) Error() string { return e.text }

// errorf returns the error of a failed operation. It prints as "Error:" on a line of its own, followed by the text.
func errorf(status int, format string, args ...any) *exitError {
	return &exitError{status, "Error:\n" + fmt.Sprintf(format, args...)}
}

// usageError reports an invalid command line. It is printed with the command's usage.
type usageError struct {
	status int
	text   string
	// state means that the arguments are valid but the node is in the wrong state. The heading then lacks "(argument validation)".
	state bool
}

// Error implements error.
func (e *usageError) Error() string { return e.text }

func badArguments(format string, args ...any) *usageError {
	return &usageError{status: exitUsage, text: fmt.Sprintf(format, args...)}
}

// describe turns any error of a command into what is printed and the exit status.
func (c *call) describe(err error) *exitError {
	var exit *exitError
	var usage *usageError
	var unreachable *unreachableError
	var refused *admin.Error
	var name *locate.NodeNameError
	switch {
	case errors.As(err, &exit):
		return exit
	case errors.As(err, &usage):
		return &exitError{usage.status, c.usageText(usage)}
	case errors.As(err, &name):
		return &exitError{exitDataErr, "Unsupported node name: node name head (the part before the @) is invalid. " +
			"Only alphanumerics, _ and - characters are allowed.\nIf using FQDN node names, use the -l / --longnames argument"}
	case errors.As(err, &unreachable):
		return &exitError{exitUnavailable, unreachable.text()}
	case errors.Is(err, context.DeadlineExceeded) || admin.CodeOf(err) == admin.CodeTimeout:
		return c.timedOut()
	case errors.As(err, &refused):
		if refused.Code == admin.CodeNoSuchUser && c.format == format.FormatJSON {
			return c.noUserJSON(refused.Text)
		}
		return describeRefusal(refused)
	case errors.Is(err, context.Canceled):
		return &exitError{exitTempFail, "Error: operation " + c.command.name + " was interrupted"}
	}
	return errorf(exitSoftware, "%v", err)
}

// noUserJSON returns the JSON error that RabbitMQ's tools print for a missing user, with the same wording. Its exit status differs from
// that of the text form, as in RabbitMQ.
func (c *call) noUserJSON(user string) *exitError {
	text, err := format.JSON(map[string]any{"message": "User " + user + " does not exists", "node": c.node, "result": "error"})
	if err != nil {
		return errorf(exitSoftware, "%v", err)
	}
	return &exitError{exitUnavailable, string(text)}
}

func (c *call) timedOut() *exitError {
	return &exitError{exitTempFail, fmt.Sprintf("Error: operation %s on node %s timed out. Timeout value used: %d",
		c.command.name, c.node, c.timeout.Milliseconds())}
}

// describeRefusal gives a node's refusal its default wording and exit status. Commands that need another wording convert the error
// themselves.
func describeRefusal(e *admin.Error) *exitError {
	switch e.Code {
	case admin.CodeNoSuchVHost:
		return &exitError{exitDataErr, "Virtual host '" + e.Text + "' does not exist"}
	case admin.CodeNoSuchUser:
		return errorf(exitNoUser, "User %q does not exist", e.Text)
	case admin.CodeValidation:
		return errorf(exitUnavailable, "Validation failed\n\n%s\n", strings.TrimRight(e.Text, "\n"))
	case admin.CodeBadJSON:
		return errorf(exitUnavailable, "JSON decoding error. Reason: badarg")
	case admin.CodeNotFound:
		return errorf(exitUnavailable, "not_found")
	case admin.CodeAlreadyExists:
		return errorf(exitSoftware, "%s", e.Text)
	case admin.CodeUnavailable, admin.CodeRefused, admin.CodeNotEmpty, admin.CodeInUse, admin.CodeUnsafe:
		return errorf(exitUnavailable, "%s", e.Text)
	case admin.CodeUnsupported:
		return errorf(exitUnavailable, "%s; it may run a different version from this tool", e.Text)
	}
	return errorf(exitSoftware, "%s", e.Text)
}
