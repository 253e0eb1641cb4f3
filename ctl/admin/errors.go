package admin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// Code is the class of a refusal. Codes travel by name; a tool that does not know one treats it as CodeInternal.
type Code string

// The codes. Package ctl/command decides which exit status and which text each gives.
const (
	CodeInternal      Code = "internal"       // a defect of the node, or an error without a class
	CodeUnsupported   Code = "unsupported"    // the node does not know this request
	CodeBadRequest    Code = "bad_request"    // malformed, oversize, or of an unknown protocol version
	CodeTimeout       Code = "timeout"        // the request's time limit passed
	CodeUnavailable   Code = "unavailable"    // no Raft leader, the node is starting, paused or stopping
	CodeNoSuchVHost   Code = "no_such_vhost"  // Text is the vhost's name
	CodeNoSuchUser    Code = "no_such_user"   // Text is the user's name
	CodeNotFound      Code = "not_found"      // the queue, policy, … named does not exist
	CodeNotEmpty      Code = "not_empty"      // a queue to be deleted only if empty has messages
	CodeInUse         Code = "in_use"         // a queue to be deleted only if unused has consumers, or belongs to another connection
	CodeNotMirrored   Code = "not_mirrored"   // a queue to be synchronised has no mirrors
	CodeNotSyncing    Code = "not_syncing"    // a synchronisation to be cancelled is not under way
	CodeBadJSON       Code = "bad_json"       // a text that should be JSON is not
	CodeValidation    Code = "validation"     // Text is the validator's message, in RabbitMQ's wording
	CodeAlreadyExists Code = "already_exists" // the object to be created exists
	CodeDenied        Code = "denied"         // a wrong password, or a user that may not log in
	// a regular expression does not compile; Text is a message, or three lines: the pattern, the fault and its offset
	CodePattern     Code = "pattern"
	CodeUnreachable Code = "unreachable" // another node that the request needs; Text says why, one reason a line
	CodeRefused     Code = "refused"     // not possible in the present state; Text says why
)

// Error is a refusal that is meant for the operator. Text is one or more lines without a final newline.
type Error struct {
	Code Code
	Text string
}

// Error implements error.
func (e *Error) Error() string {
	if e.Text == "" {
		return string(e.Code)
	}
	return string(e.Code) + ": " + e.Text
}

// Errorf makes an *Error.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

// CodeOf returns the code of the *Error in err's chain, or CodeInternal if there is none (and "" for nil).
func CodeOf(err error) Code {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return CodeInternal
}

// PlainJSON says in plain words what is wrong with JSON that could not be decoded; it returns any other error as it is.
func PlainJSON(err error) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	kinds := map[reflect.Kind]string{
		reflect.String: "a string", reflect.Slice: "a list", reflect.Bool: "true or false", reflect.Map: "an object", reflect.Struct: "an object",
		reflect.Float64: "a number",
	}
	want, ok := kinds[wrong.Type.Kind()]
	if !ok {
		want = "a whole number"
	}
	return fmt.Errorf("%s must be %s, not a value of the type %s", nameOfPath(wrong.Field), want, wrong.Value)
}

// nameOfPath names the value at a path of keys and list indexes, such as "metadata.tags.0", by its last key.
func nameOfPath(path string) string {
	parent, last, nested := strings.CutLast(path, ".")
	if !nested {
		parent, last = "", path
	}
	if _, err := strconv.Atoi(last); err == nil {
		return "each element of " + nameOfPath(parent)
	}
	return cmp.Or(last, "it")
}

// TextOf returns the Text of an *Error, without its code, and the whole text of any other error.
func TextOf(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Text
	}
	return err.Error()
}

// IsUnsupported says whether a request has failed because the node's release does not know it.
func IsUnsupported(err error) bool { return CodeOf(err) == CodeUnsupported }
