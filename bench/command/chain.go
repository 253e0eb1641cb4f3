package command

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"warren/bench/chain"
	"warren/bench/measure"
	"warren/bench/report"
)

// chainNode is the name under which this program runs a node of the bare chain.
const chainNode = "chain-node"

// runChain measures a bare chain with the same size and window as the queues beside which it is to stand.
func runChain(ctx context.Context, o *options, command string, stdout, stderr io.Writer) error {
	own, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the executable for the chain's nodes: %w", err)
	}
	progress := newProgress(stderr)
	var results []*measure.Result
	for run := range o.runs {
		stop := progress.begin(fmt.Sprintf("%d/%d bare chain", run+1, o.runs), about(o.measurement, o.p))
		r, err := measure.Chain(ctx, []string{own, chainNode}, filepath.Join(o.dir, "chain"), o.nodes, o.p)
		stop()
		if err != nil {
			return err
		}
		r.Run, r.Command, r.Machine = run+1, command, machine()
		results = append(results, r)
		if err := o.save(r); err != nil {
			return err
		}
	}
	return report.Table(stdout, results)
}

// serveChain is a node of the chain. It writes its address to stdout.
func serveChain(args []string, stdout, stderr io.Writer) error {
	fs := flag.NewFlagSet("warren-bench "+chainNode, flag.ContinueOnError)
	fs.SetOutput(stderr)
	next := fs.String("next", "", "address of the next node; empty: this is the last one")
	file := fs.String("file", "", "the node's log")
	if err := fs.Parse(args); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer ln.Close()
	if _, err := fmt.Fprintln(stdout, ln.Addr()); err != nil {
		return fmt.Errorf("print the address: %w", err)
	}
	return chain.Serve(ln, *next, *file)
}
