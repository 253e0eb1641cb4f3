// Package must ends a test at an error that the test does not expect. Only tests and their helper packages import it.
package must

import (
	"errors"
	"testing"
)

// Succeed ends the test if any of the errors is not nil.
func Succeed(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Value returns a call's result, and ends the test if the call has failed. Go passes several results on only as the whole list of
// arguments, so the test comes in a second call:
//
//	content := must.Value(os.ReadFile(name))(t)
func Value[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		Succeed(t, err)
		return v
	}
}
