package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// Network connects the nodes of a cluster, so that tests can cut and slow down links, also in one direction. Data on a cut link waits,
// as with TCP, until the link is healed or an end gives the connection up; a new connection is not answered meanwhile. Tools and
// clients always reach every node.
//
// A killed node still seems to accept connections: through a Network, a crash looks like silence.
type Network struct {
	c     *Cluster
	ports []net.Listener // of node i at i-1
	done  sync.WaitGroup

	mu      sync.Mutex
	change  *sync.Cond
	cut     map[[2]int]bool // from, to
	walled  map[int]bool    // nodes in whose name connections are reset and refused
	rate    map[[2]int]int  // bytes per second
	delay   time.Duration   // of everything, one way
	toTools time.Duration   // is added for those who are no nodes
	loss    float64         // part of the packets that are sent twice
	free    map[[2]int]time.Time
	sent    map[[2]int]int64
	closed  bool
	conns   map[net.Conn][2]int // with the nodes at their ends
}

// NewNetwork leads to the nodes of a cluster for those who use its addresses.
func NewNetwork(c *Cluster) *Network {
	t, n := c.t, c.Nodes
	w := &Network{c: c, cut: map[[2]int]bool{}, walled: map[int]bool{}, rate: map[[2]int]int{}, free: map[[2]int]time.Time{}, sent: map[[2]int]int64{}, conns: map[net.Conn][2]int{}}
	w.change = sync.NewCond(&w.mu)
	t.Cleanup(w.close)
	for i := 1; i <= n; i++ {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatalf("listen for %s: %v", c.Name(i), err)
		}
		w.ports = append(w.ports, ln)
		w.done.Go(func() { w.serve(i, ln) })
	}
	return w
}

// StartCut is StartConfigured with a Network between the nodes.
func StartCut(t testing.TB, n int, lines string) (*Cluster, *Network) {
	t.Helper()
	c := Prepare(t, n)
	w := NewNetwork(c)
	for i := 1; i <= n; i++ {
		mine := lines + "\nwarren.internode.address = " + w.ports[i-1].Addr().String() + "\n"
		for j := 1; j <= n; j++ {
			mine += fmt.Sprintf("warren.cluster_formation.address.%d = %s\n", j, w.ports[j-1].Addr())
		}
		c.Configure(i, mine)
	}
	c.startAll(c.bin)
	return c, w
}

// Cut lets nothing more through from one node to another.
func (w *Network) Cut(from, to int) { w.set(true, [2]int{from, to}) }

// Isolate cuts one node off from all others, in both directions.
func (w *Network) Isolate(node int) {
	var pairs [][2]int
	for o := 1; o <= w.c.Nodes; o++ {
		if o != node {
			pairs = append(pairs, [2]int{node, o}, [2]int{o, node})
		}
	}
	w.set(true, pairs...)
}

// Refuse resets the connections between a node and all others and refuses new ones, as a firewall on the node's machine does that
// answers in its place. Heal ends that.
func (w *Network) Refuse(node int) {
	w.mu.Lock()
	w.walled[node] = true
	_ = w.ports[node-1].Close()
	var reset []net.Conn
	for c, ends := range w.conns {
		if ends[0] == node || ends[1] == node {
			reset = append(reset, c)
		}
	}
	w.mu.Unlock()
	for _, c := range reset {
		refuse(c)
	}
}

// refuse ends a connection by a reset.
func refuse(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}

func (w *Network) refuses(a, b int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.walled[a] || w.walled[b]
}

// Part cuts the link between two nodes in both directions.
func (w *Network) Part(a, b int) { w.set(true, [2]int{a, b}, [2]int{b, a}) }

// Carried is how many bytes have gone from one node to another since the start.
func (w *Network) Carried(from, to int) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sent[[2]int{from, to}]
}

// Slow lets so many bytes per second through from one node to another, over all its connections.
func (w *Network) Slow(from, to, rate int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rate[[2]int{from, to}] = rate
}

// Far makes all links slow, long and lossy: rate in bytes per second for each direction, the time that data takes one way, and the part of
// the packets that get lost. TCP sends these again, so what follows them is late by a round trip, too.
func (w *Network) Far(rate int, delay time.Duration, loss float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for from := 1; from <= w.c.Nodes; from++ {
		for to := 1; to <= w.c.Nodes; to++ {
			w.rate[[2]int{from, to}] = rate
		}
	}
	w.delay, w.loss = delay, loss
	for c := range w.conns {
		shrink(c)
	}
}

// FarFromTools delays, in each direction, the tools that use the network's addresses. To Cut, Isolate and Carried they are node 0.
// It returns the address of the first node.
func (w *Network) FarFromTools(delay time.Duration) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.toTools = delay
	return w.ports[0].Addr().String()
}

// shrink keeps the buffers of this machine's sockets from taking what a slow link would not.
func shrink(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_, _ = tcp.SetReadBuffer(32<<10), tcp.SetWriteBuffer(32<<10)
	}
}

// packet is the size of what gets lost.
const packet = 1448

// arrival is when data that leaves now arrives.
func (w *Network) arrival(from, to, n int) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	at := time.Now().Add(w.delay)
	if from == 0 || to == 0 {
		at = at.Add(w.toTools)
	}
	for ; n > 0 && w.loss > 0; n -= packet {
		for rand.Float64() < w.loss {
			at = at.Add(2 * w.delay)
		}
	}
	return at
}

// pace waits until n more bytes may go over a link. What it waits is short: a read's bytes at the link's rate.
func (w *Network) pace(from, to, n int) {
	link := [2]int{from, to}
	w.mu.Lock()
	rate := w.rate[link]
	if rate == 0 {
		w.mu.Unlock()
		return
	}
	due := w.free[link]
	if now := time.Now(); due.Before(now) {
		due = now
	}
	due = due.Add(time.Duration(n) * time.Second / time.Duration(rate))
	w.free[link] = due
	w.mu.Unlock()
	<-time.After(time.Until(due))
}

// Heal lets everything through again, at full speed.
func (w *Network) Heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.cut)
	clear(w.rate)
	w.delay, w.loss = 0, 0
	for node := range w.walled {
		ln, err := net.Listen("tcp", w.ports[node-1].Addr().String())
		if err != nil {
			w.c.t.Errorf("listen again for %s: %v", w.c.Name(node), err)
			continue
		}
		w.ports[node-1] = ln
		w.done.Go(func() { w.serve(node, ln) })
	}
	clear(w.walled)
	w.change.Broadcast()
}

func (w *Network) set(cut bool, pairs ...[2]int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range pairs {
		w.cut[p] = cut
	}
}

// await waits until n bytes that come from one node get through to another; false: the network is gone.
func (w *Network) await(from, to, n int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.cut[[2]int{from, to}] && !w.closed {
		w.change.Wait()
	}
	w.sent[[2]int{from, to}] += int64(n)
	return !w.closed
}

func (w *Network) hold(c net.Conn, from, to int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		_ = c.Close()
		return false
	}
	w.conns[c] = [2]int{from, to}
	if w.delay > 0 {
		shrink(c)
	}
	return true
}

func (w *Network) drop(c net.Conn) {
	_ = c.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.conns, c)
}

func (w *Network) close() {
	w.mu.Lock()
	w.closed = true
	for c := range w.conns {
		_ = c.Close()
	}
	w.change.Broadcast()
	for _, ln := range w.ports {
		_ = ln.Close()
	}
	w.mu.Unlock()
	w.done.Wait()
}

func (w *Network) serve(to int, ln net.Listener) {
	for {
		in, err := ln.Accept()
		if err != nil {
			return
		}
		if w.hold(in, 0, to) {
			w.done.Go(func() { w.carry(in, to) })
		}
	}
}

// carry joins a connection that was made to a node with one to its real address.
func (w *Network) carry(in net.Conn, to int) {
	defer w.drop(in)
	from := w.sender(in)
	if w.refuses(from, to) {
		refuse(in)
		return
	}
	if !w.hold(in, from, to) || !w.await(from, to, 0) {
		return
	}
	out, err := net.Dial("tcp", w.c.InternodeAddress(to))
	if err != nil {
		return
	}
	if !w.hold(out, from, to) {
		return
	}
	defer w.drop(out)
	var both sync.WaitGroup
	both.Go(func() { w.pump(in, out, from, to) })
	both.Go(func() { w.pump(out, in, to, from) })
	both.Wait()
}

// parcel is data on its way, or the end of a connection.
type parcel struct {
	data []byte
	at   time.Time
	err  error
}

// pump carries what comes from one end to the other. The end of a connection, too, gets through only where data does.
func (w *Network) pump(src, dst net.Conn, from, to int) {
	underway := make(chan parcel, 64)
	var delivery sync.WaitGroup
	delivery.Go(func() { deliver(src, dst, underway) })
	defer delivery.Wait()
	defer close(underway)
	for b := make([]byte, 64<<10); ; {
		n, err := src.Read(b)
		if !w.await(from, to, n) {
			return
		}
		w.pace(from, to, n)
		underway <- parcel{bytes.Clone(b[:n]), w.arrival(from, to, n), err}
		if err != nil {
			return
		}
	}
}

// deliver writes each parcel when it arrives, in order.
func deliver(src, dst net.Conn, underway <-chan parcel) {
	for p := range underway {
		if wait := time.Until(p.at); wait > 0 {
			<-time.After(wait)
		}
		if len(p.data) > 0 {
			if _, err := dst.Write(p.data); err != nil {
				_ = src.Close() // pump ends, too
				continue
			}
		}
		if half, ok := dst.(*net.TCPConn); ok && errors.Is(p.err, io.EOF) {
			_ = half.CloseWrite()
		} else if p.err != nil {
			_ = dst.Close()
		}
	}
}

// sender is the node whose process made a connection; 0: something else.
func (w *Network) sender(c net.Conn) int {
	inode := ""
	for range 3 { // a table that is read while it changes may miss one
		inode = socketOf(c.RemoteAddr(), c.LocalAddr())
		if inode != "" {
			break
		}
	}
	if inode == "" {
		return 0
	}
	for i := 1; i <= w.c.Nodes; i++ {
		pid, err := w.c.pid(i)
		if err != nil {
			continue
		}
		fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		if err != nil {
			continue
		}
		for _, fd := range fds {
			if to, err := os.Readlink(fd); err == nil && to == "socket:["+inode+"]" {
				return i
			}
		}
	}
	return 0
}

// socketOf finds the inode of this machine's socket with those addresses.
func socketOf(local, remote net.Addr) string {
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return ""
	}
	l, r := procAddress(local), procAddress(remote)
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 9 && f[1] == l && f[2] == r {
			return f[9]
		}
	}
	return ""
}

// procAddress is an IPv4 address as /proc/net/tcp has it: the address's bytes backwards, then the port.
func procAddress(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok || tcp.IP.To4() == nil {
		return ""
	}
	ip := tcp.IP.To4()
	return fmt.Sprintf("%02X%02X%02X%02X:%04X", ip[3], ip[2], ip[1], ip[0], tcp.Port)
}
