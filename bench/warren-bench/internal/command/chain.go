package command

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"os"

	"warren/bench/measure"
	"warren/bench/measure/chain"
	"warren/bench/report"
)

// chainNode is the subcommand with which this program runs one node of the bare chain. That chain is a row of minimal replicating
// processes, which serves as a baseline for the brokers.
const chainNode = "chain-node"

// runChain measures the bare chain by itself, with the message size and window from the command line, and prints the table.
func (s *session) runChain(ctx context.Context) error {
	for run := range s.o.runs {
		if err := s.chainTurn(ctx, s.o.p, run+1); err != nil {
			return err
		}
	}
	return report.Table(s.stdout, s.results)
}

// chainTurn is one run of the bare chain.
func (s *session) chainTurn(ctx context.Context, p measure.Params, run int) error {
	own, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the executable for the chain's nodes: %w", err)
	}
	stop := s.progress.begin(fmt.Sprintf("bare chain, run %d", run), about(s.o.measurement, p))
	r, err := measure.Chain(ctx, []string{own, chainNode}, s.o.dir, s.o.nodes, p)
	stop()
	if err != nil {
		return fmt.Errorf("bare chain: %w", err)
	}
	return s.record(r, run)
}

// serveChain runs one node of the chain. It writes the node's address to stdout.
func serveChain(args []string, stdout, stderr io.Writer) error {
	fs := flag.NewFlagSet("warren-bench "+chainNode, flag.ContinueOnError)
	fs.SetOutput(stderr)
	next := fs.String("next", "", "address of the next node; empty: this is the last one")
	file := fs.String("file", "", "the node's log")
	if err := fs.Parse(args); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	log, err := chain.CreateLog(*file, chain.LogSize)
	if err != nil {
		return err
	}
	defer log.Close()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer ln.Close()
	if _, err := fmt.Fprintln(stdout, ln.Addr()); err != nil {
		return fmt.Errorf("print the address: %w", err)
	}
	return chain.Serve(ln, *next, log)
}
