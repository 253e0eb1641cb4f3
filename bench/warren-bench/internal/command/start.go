package command

import (
	"context"
	"fmt"
	"path/filepath"

	"warren/bench/measure"
	"warren/bench/peer"
	"warren/bench/report"
)

// startTimes measures how long a lone node of each broker takes to its first confirm, and prints the table. Each broker's first run does not
// count, because it may install the broker, and reads the broker's programs from the disk.
func (s *session) startTimes(ctx context.Context) error {
	nodes, err := s.loneNodes()
	if err != nil {
		return err
	}
	var results []report.Starts
	for _, node := range nodes {
		var runs []measure.StartTimes
		for run := range s.o.runs + 1 {
			times, err := measure.Start(ctx, node)
			if err != nil {
				return err
			}
			s.progress.say("%s, run %d: %v on an empty directory, %v on a small one", node.Name, run, times.Empty, times.Existing)
			runs = append(runs, times)
		}
		results = append(results, report.Starts{Broker: node.Name, Runs: runs[1:]})
	}
	fmt.Fprintf(s.stdout, "%s\n%s\n\n", machine(), s.command)
	return report.StartTable(s.stdout, results)
}

// loneNodes prepares a node of each broker that the options name. Their directories are apart from those of the clusters.
func (s *session) loneNodes() (nodes []peer.Lone, _ error) {
	const subdirectory = "start"
	if !s.o.noWarren {
		dir, err := filepath.Abs(filepath.Join(s.o.dir, subdirectory))
		if err != nil {
			return nil, fmt.Errorf("find %s: %w", s.o.dir, err)
		}
		node, err := peer.LoneWarren(s.o.binary, dir, s.o.portOffset)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, node)
	}
	for _, name := range s.o.peers {
		release, ok := peer.ReleaseNamed(name)
		if !ok {
			return nil, fmt.Errorf("%w: --peer %s is not known; use rabbitmq or rabbitmq4", errUsage, name)
		}
		script, dir, err := s.o.peerPaths()
		if err != nil {
			return nil, err
		}
		node, err := peer.LoneRabbitMQ(release, script, filepath.Join(dir, subdirectory), s.o.basePort)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}
