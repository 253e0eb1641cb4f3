package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// backupJob returns the commands of the containers of the chart's nightly job, in the order in which they run.
func backupJob(t *testing.T, settings string) (commands [][]string) {
	type containers []struct{ Command []string }
	var job struct {
		Spec struct {
			JobTemplate struct {
				Spec struct {
					Template struct {
						Spec struct {
							First containers `yaml:"initContainers"`
							Last  containers `yaml:"containers"`
						}
					}
				}
			} `yaml:"jobTemplate"`
		}
	}
	rendered := do(t, "helm", "template", "warren", "../helm/warren", "--show-only", "templates/backup.yaml",
		"--set", "backup.enabled=true,backup.existingClaim=c,"+settings)
	if err := yaml.Unmarshal([]byte(rendered), &job); err != nil {
		t.Fatal(err)
	}
	pod := job.Spec.JobTemplate.Spec.Template.Spec
	for _, c := range slices.Concat(pod.First, pod.Last) {
		commands = append(commands, c.Command)
	}
	return commands
}

// The containers run here one after the other, as in a pod, with a script in the place of warren. The cases are nights on one volume.
func TestChartPrunesAfterAFailedBackupUnlessThatIsUnproven(t *testing.T) {
	commands := backupJob(t, "backup.rehearse=true,backup.keepFor=30d,backup.push.url=s3://b/my w,backup.push.useRole=true,backup.push.encryptTo={age1a}")
	dir := t.TempDir()
	for _, c := range []struct {
		create, rehearse, job int
		prunes                bool
	}{{0, 0, 0, true}, {69, 65, 69, true}, {74, 0, 74, true}, {0, 65, 1, false}, {69, 65, 1, false}, {74, 65, 1, false}, {0, 0, 0, true}} {
		script := "#!/bin/sh\nprintf '[%s]' \"$@\"\ncase $2 in create) exit " + strconv.Itoa(c.create) + ";; rehearse) exit " + strconv.Itoa(c.rehearse) + ";; esac\n"
		if err := os.WriteFile(filepath.Join(dir, "warren"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		calls, status := "", 0
		for i := 0; i < len(commands) && status == 0; i++ {
			cmd := exec.Command(commands[i][0], commands[i][1:]...)
			cmd.Args[2] = strings.NewReplacer("/status/", dir+"/", "/backup/", dir+"/").Replace(cmd.Args[2])
			cmd.Env = []string{"PATH=" + dir + ":/usr/bin:/bin"}
			out, _ := cmd.CombinedOutput()
			calls, status = calls+string(out), cmd.ProcessState.ExitCode()
		}
		pushes := strings.Contains(calls, "[--push=s3://b/my w][--encrypt-to=age1a][--use-role][/backup/warren]")
		if prunes := strings.Contains(calls, "[prune][--keep=7][--keep-for=30d][/backup/warren]"); !pushes || prunes != c.prunes || status != c.job {
			t.Errorf("%+v: the job ends with %d after %s", c, status, calls)
		}
	}
}

func TestChartChecksTheValuesOfAPush(t *testing.T) {
	backupJob(t, "backup.push=null,backup.keepFor=null") // the values of an older chart
	for settings, says := range map[string]string{
		"backup.push.url=s3://b/w":      "needs either",
		"backup.push.encryptTo={age1a}": "has no effect without",
		"backup.push.url=s3://b/w,backup.push.useRole=true,backup.push.encryptTo={AGE-SECRET-KEY-1A}": "takes public keys",
	} {
		out, err := exec.Command("helm", "template", "warren", "../helm/warren", "--set", "backup.enabled=true,"+settings).CombinedOutput()
		if err == nil || !strings.Contains(string(out), says) {
			t.Errorf("with %s, Helm says: %.300s", settings, out)
		}
	}
}
