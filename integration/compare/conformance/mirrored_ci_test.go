//go:build ci

package conformance

import "testing"

func TestRecordedScriptsThroughAMirror(t *testing.T) { playRecorded(t, startWarren(t, 3)) }
