package accounts

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"warren/dataplane/broker/config"
)

// searchServer is a directory that gives every bind the same result, at first success.
type searchServer struct {
	// groupsOf returns the entries that have a member.
	groupsOf func(member string) []string
	// reference is a URL that every search names beside its entries, referral one that it has as its result.
	reference, referral string

	port        uint16
	connections atomic.Int64
	bindResult  atomic.Int64
}

func (s *searchServer) start(t *testing.T) *searchServer {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.port = uint16(ln.Addr().(*net.TCPAddr).Port)
	var tasks sync.WaitGroup
	t.Cleanup(func() { ln.Close(); tasks.Wait() })
	tasks.Go(func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			s.connections.Add(1)
			tasks.Go(func() { s.serve(nc) })
		}
	})
	return s
}

func (s *searchServer) serve(nc net.Conn) {
	defer nc.Close()
	for {
		request, err := ber.ReadPacket(nc)
		if err != nil {
			return
		}
		answers := []*ber.Packet{ldapResult(ldap.ApplicationBindResponse, s.bindResult.Load())}
		if op := request.Children[1]; op.Tag == ldap.ApplicationSearchRequest {
			member := ""
			if filter := op.Children[6].Children; len(filter) > 1 {
				member = filter[1].Data.String()
			}
			answers = s.search(member, op.Children[3].Value.(int64))
		}
		var out []byte
		for _, answer := range answers {
			out = append(out, berList(ber.ClassUniversal, ber.TagSequence, request.Children[0], answer).Bytes()...)
		}
		if _, err := nc.Write(out); err != nil {
			return
		}
	}
}

func (s *searchServer) search(member string, sizeLimit int64) (answers []*ber.Packet) {
	for i, dn := range s.groupsOf(member) {
		if sizeLimit > 0 && int64(i) == sizeLimit {
			return append(answers, ldapResult(ldap.ApplicationSearchResultDone, ldap.LDAPResultSizeLimitExceeded))
		}
		answers = append(answers, berList(ber.ClassApplication, ldap.ApplicationSearchResultEntry, berText(dn), ber.NewSequence("")))
	}
	if s.reference != "" {
		answers = append(answers, berList(ber.ClassApplication, ldap.ApplicationSearchResultReference, berText(s.reference)))
	}
	if s.referral != "" {
		return append(answers, ldapResult(ldap.ApplicationSearchResultDone, ldap.LDAPResultReferral, berList(ber.ClassContext, 3, berText(s.referral))))
	}
	return append(answers, ldapResult(ldap.ApplicationSearchResultDone, ldap.LDAPResultSuccess))
}

func berText(text string) *ber.Packet {
	return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, text, "")
}

func berList(class ber.Class, tag ber.Tag, children ...*ber.Packet) *ber.Packet {
	p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
	for _, child := range children {
		p.AppendChild(child)
	}
	return p
}

func ldapResult(tag ber.Tag, code int64, more ...*ber.Packet) *ber.Packet {
	fields := []*ber.Packet{ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""), berText(""), berText("")}
	return berList(ber.ClassApplication, tag, append(fields, more...)...)
}

// inNestedGroup asks whether the user cn=0 is in the group cn=NUMBER.
func (s *searchServer) inNestedGroup(t *testing.T, number int) (bool, error) {
	return s.evaluate(t, config.LDAPQuery{Kind: config.QueryInNestedGroup, Texts: []string{fmt.Sprint("cn=", number), "member", config.ScopeSubtree}})
}

func (s *searchServer) evaluate(t *testing.T, query config.LDAPQuery) (bool, error) {
	d, err := newDirectory(directoryAt(s.port, "127.0.0.1").LDAP, &askedService{log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return false, err
	}
	session := &ldapSession{directory: d, ctx: t.Context()}
	defer session.close()
	return evaluate(session, directoryUser{dn: "cn=0", queries: config.LDAPBind{Anonymous: true}}, variables{}, query)
}

func TestLDAPReferralsAreNotFollowed(t *testing.T) {
	other := (&searchServer{groupsOf: func(string) []string { return []string{"cn=1"} }}).start(t)
	url, none := fmt.Sprintf("ldap://127.0.0.1:%d/", other.port), func(string) []string { return nil }
	if in, err := (&searchServer{groupsOf: none, reference: url}).start(t).inNestedGroup(t, 1); in || err != nil {
		t.Errorf("with a reference among the entries: %t, %v", in, err)
	}
	if in, err := (&searchServer{groupsOf: none, referral: url}).start(t).inNestedGroup(t, 1); in || err != nil {
		t.Errorf("with a referral as the result, the query must be false and refuse no login: %t, %v", in, err)
	}
	if other.connections.Load() > 0 {
		t.Error("the other directory was asked")
	}
}

func TestLDAPSearchHasAThousandEntries(t *testing.T) {
	for count, want := range map[int]bool{1000: true, 1001: false} {
		s := &searchServer{groupsOf: func(string) (groups []string) {
			for i := range count {
				groups = append(groups, fmt.Sprint("cn=", i+1))
			}
			return groups
		}}
		if in, err := s.start(t).inNestedGroup(t, 1); in != want || !want && !strings.Contains(fmt.Sprint(err), "Size Limit Exceeded") {
			t.Errorf("a search with %d entries: %t, %v", count, in, err)
		}
	}
}

func TestAThousandNestedGroupsAreFollowed(t *testing.T) {
	chain := (&searchServer{groupsOf: func(member string) []string {
		var number int
		_, _ = fmt.Sscanf(member, "cn=%d", &number) // all names are such
		return []string{fmt.Sprint("cn=", number+1)}
	}}).start(t)
	if in, err := chain.inNestedGroup(t, 1001); !in || err != nil {
		t.Errorf("through 1,000 groups: %t, %v", in, err)
	}
	if in, err := chain.inNestedGroup(t, 1002); in || !strings.Contains(fmt.Sprint(err), "more than 1000 groups") {
		t.Errorf("through 1,001 groups: %t, %v", in, err)
	}
}

func TestLDAPReferralGrantsNothing(t *testing.T) {
	s := (&searchServer{groupsOf: func(string) []string { return nil }, referral: "ldap://elsewhere.invalid/"}).start(t)
	leaf := func(kind string, texts ...string) config.LDAPQuery { return config.LDAPQuery{Kind: kind, Texts: texts} }
	of := func(kind string, parts ...config.LDAPQuery) config.LDAPQuery {
		return config.LDAPQuery{Kind: kind, Parts: parts}
	}
	yes, no := leaf(config.QueryConstant, "true"), leaf(config.QueryConstant, "false")
	const not, and, or = config.QueryNot, config.QueryAnd, config.QueryOr
	for _, referred := range []config.LDAPQuery{
		leaf(config.QueryInGroup, "cn=banned", "member"),
		of(config.QueryEquals, leaf(config.QueryAttribute, "cn=0", "state"), leaf(config.QueryString, "banned")),
	} {
		for want, queries := range map[bool][]config.LDAPQuery{
			false: {referred, of(not, referred), of(not, of(or, referred, no)), of(not, of(and, referred, yes)), of(and, referred, yes)},
			true:  {of(or, referred, yes), of(not, of(and, referred, no))},
		} {
			for _, q := range queries {
				if got, err := s.evaluate(t, q); got != want || err != nil {
					t.Errorf("%v: %t, %v", q, got, err)
				}
			}
		}
	}
}
