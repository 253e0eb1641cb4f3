package localcluster

import (
	"context"
	"fmt"
	"os/exec"
)

// Release returns the major and minor version of the runner's binary. known is false if the binary prints no version, which can happen with
// a script that wraps only the server.
func (r *Runner) Release(ctx context.Context) (release [2]int, known bool) {
	out, err := exec.CommandContext(ctx, r.Binary, "version").Output()
	if err != nil {
		return release, false
	}
	_, err = fmt.Sscanf(string(out), "%d.%d", &release[0], &release[1])
	return release, err == nil
}
