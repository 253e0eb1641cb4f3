package clienttls

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file parses files of revocation lists. Skipping a damaged list silently could admit a client that the list revokes. So the parser
// returns the bytes that are left of such a list, its remains, and the revocation check searches the remains for a certificate's issuer and
// serial number.

const (
	pemBegin, pemEnd, pemDashes = "-----BEGIN ", "-----END ", "-----"
	// dumpTitle and dumpSerial occur in the text that `openssl crl -text` prints before a list.
	dumpTitle, dumpSerial = "Certificate Revocation List (CRL):", "Serial Number: "
	base64Alphabet        = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/="
	// shortestList is a lower bound for the length of a revocation list, in bytes.
	shortestList = 64
	derSequence  = 0x30
)

// damage is the error for a file with unreadable parts that could be certificate revocation lists.
type damage struct {
	first   error
	remains [][]byte // those parts, as DER as far as they can be decoded
}

func (d *damage) Error() string { return "read a revocation list: " + d.first.Error() }
func (d *damage) Unwrap() error { return d.first }

// concerns reports whether the remains of a damaged list contain the name of cert's issuer, and whether they still list cert as revoked.
func (d *damage) concerns(cert *x509.Certificate) (ofIssuer, named bool) {
	serial, _ := asn1.Marshal(cert.SerialNumber) // never fails for a parsed certificate
	for _, der := range d.remains {
		if !bytes.Contains(der, cert.RawIssuer) {
			continue
		}
		ofIssuer = true
		// The pairs are the tag and the length of a date in DER.
		for _, date := range [][]byte{{asn1.TagUTCTime, 13}, {asn1.TagGeneralizedTime, 15}} { // in an entry, the date follows the serial number
			named = named || bytes.Contains(der, slices.Concat(serial, date))
		}
	}
	return ofIssuer, named
}

// listFile parses a file of certificate revocation lists. It examines every byte, because operators join lists of different formats with
// `cat`. Only plain text, certificates and keys are skipped.
type listFile struct {
	lists  []*revocationList
	damage damage
	// awaitsDumpedList is set after a textual dump of a list, until the encoded list follows. lastSerial is the last serial number in that dump.
	awaitsDumpedList bool
	lastSerial       []byte
}

// parseLists reads lists of version 1 or 2, in PEM, DER or base64, alone or within PKCS #7, CMS or S/MIME. With an error,
// which may be a *damage, it returns those that it could read.
func parseLists(content []byte) ([]*revocationList, error) {
	var f listFile
	for len(content) > 0 {
		content = f.next(content)
	}
	f.endDump(nil)
	switch {
	case f.damage.first != nil:
		return f.lists, &f.damage
	case len(f.lists) == 0:
		return nil, errors.New("it holds no revocation list")
	}
	return f.lists, nil
}

func (f *listFile) fail(err error, remains []byte) {
	if f.damage.first == nil {
		f.damage.first = err
	}
	if len(remains) > 0 {
		f.damage.remains = append(f.damage.remains, remains)
	}
}

// next reads one part, and returns what follows it.
func (f *listFile) next(content []byte) (rest []byte) {
	content = bytes.TrimLeft(content, " \t\r\n\uFEFF")
	if bytes.HasPrefix(content, []byte(pemBegin)) {
		return f.readPEM(content)
	}
	if lists, rest, err := parseDER(content); err == nil {
		f.add(lists)
		return rest
	}
	line, rest := cutLine(content)
	if isBinary(line) {
		return f.readDamaged(content)
	}
	if encoded, rest := base64Lines(content); len(encoded) > shortestList && encoded[0] == 'M' { // the base64 of a DER sequence begins with M
		f.readDER(decodeBase64(encoded))
		return rest
	}
	if at := bytes.Index(line, []byte(pemBegin)); at > 0 {
		line, rest = line[:at], content[at:]
	}
	f.readText(string(line))
	return rest
}

func cutLine(content []byte) (line, rest []byte) {
	if end := bytes.IndexAny(content, "\r\n"); end >= 0 {
		return content[:end], content[end:]
	}
	return content, nil
}

// isBinary is true for DER, and for UTF-16.
func isBinary(line []byte) bool {
	// A DER sequence in the long form has a first length byte from 0x80 on, which text after the digit 0 (0x30) does not have.
	longSequence := len(line) > 1 && line[0] == derSequence && line[1] >= 0x80 && line[1] <= 0x84
	return longSequence || slices.ContainsFunc(line, func(b byte) bool { return b < ' ' && b != '\t' })
}

// readDamaged records binary data that are not a list as damage, unless they are a certificate. It resumes after the DER value, or at the
// next PEM block if that comes first.
func (f *listFile) readDamaged(content []byte) (rest []byte) {
	var v asn1.RawValue
	rest, err := asn1.Unmarshal(content, &v)
	if err != nil || content[0] != derSequence {
		rest = nil
	}
	if at := bytes.Index(content[:len(content)-len(rest)], []byte(pemBegin)); at > 0 {
		rest = content[at:]
	}
	part := content[:len(content)-len(rest)]
	if _, err := x509.ParseCertificate(part); err != nil {
		f.fail(errors.New("binary data are damaged, cut off, or not a list"), part)
	}
	return rest
}

// readPEM reads the PEM block with which content begins, and returns what follows it. Intact certificates and keys are skipped.
func (f *listFile) readPEM(content []byte) (rest []byte) {
	label, rest, _ := bytes.Cut(content[len(pemBegin):], []byte(pemDashes))
	body := rest
	if at := bytes.Index(rest, []byte(pemDashes)); at >= 0 {
		body = rest[:at]
	}
	rest, whole := bytes.CutPrefix(rest[len(body):], []byte(pemEnd+string(label)+pemDashes))
	der := decodeBase64(body)
	_, _, notList := parseDER(der)
	other := bytes.HasSuffix(label, []byte("CERTIFICATE")) || bytes.HasSuffix(label, []byte(" KEY"))
	// A damaged block counts as damage even if its list can still be read. An intact block is skipped only if its label names a certificate
	// or a key, and its content is no list.
	switch {
	case !whole || isBinary(bytes.Join(bytes.Fields(body), nil)):
		if notList == nil {
			f.readDER(der)
			der = nil
		}
		f.fail(errors.New("a PEM block is damaged or cut off"), der)
	case !other || notList == nil:
		f.readDER(der)
	}
	return rest
}

// readDER reads values that follow each other.
func (f *listFile) readDER(der []byte) {
	for {
		lists, rest, err := parseDER(der)
		f.add(lists)
		if err != nil {
			f.fail(err, der)
			return
		}
		der = rest
		if len(bytes.TrimSpace(der)) == 0 {
			return
		}
	}
}

// parseDER reads the first value: a list, or a message with lists.
func parseDER(der []byte) (lists []*revocationList, rest []byte, err error) {
	if len(der) == 0 || der[0] != derSequence {
		return nil, nil, errNoList
	}
	var v asn1.RawValue
	if rest, err = asn1.Unmarshal(der, &v); err != nil {
		return nil, nil, fmt.Errorf("it is damaged or cut off: %w", err)
	}
	within := listsWithin(v.FullBytes)
	if len(within) == 0 {
		return nil, nil, errors.New("a PKCS #7 message has no list")
	}
	for _, der := range within {
		if l, fault := parseList(der); fault != nil {
			err = fault
		} else {
			lists = append(lists, l)
		}
	}
	return lists, rest, err
}

func (f *listFile) add(lists []*revocationList) {
	f.endDump(lists)
	f.lists = append(f.lists, lists...)
}

// readText examines a line of plain text for signs of a list that is damaged or missing.
func (f *listFile) readText(line string) {
	serial, isSerial := strings.CutPrefix(line, dumpSerial)
	switch {
	case strings.HasPrefix(line, dumpTitle):
		f.endDump(nil)
		f.awaitsDumpedList = true
	case isSerial && f.awaitsDumpedList:
		f.lastSerial, _ = hex.DecodeString(serial) // an invalid number is not compared
	case strings.Contains(line, pemEnd), strings.Contains(line, "CRL"+pemDashes), strings.Contains(line, pemDashes+"BEGIN"):
		f.fail(errors.New("a PEM block is damaged or cut off"), nil)
	case slices.ContainsFunc(strings.Fields(line), looksEncoded):
		f.fail(errors.New("text in base64 is damaged, or not a list"), nil)
	}
}

// looksEncoded is true for a word as long as a line of PEM, unless it is a checksum in hexadecimal.
func looksEncoded(word string) bool {
	return len(word) >= shortestList && strings.Trim(word, base64Alphabet) == "" &&
		strings.Trim(word, "0123456789abcdefABCDEF") != ""
}

// endDump checks that a textual dump is followed by the encoded list that it describes.
func (f *listFile) endDump(following []*revocationList) {
	found := slices.ContainsFunc(following, func(l *revocationList) bool { return bytes.Contains(l.Raw, f.lastSerial) })
	if f.awaitsDumpedList && !found {
		f.fail(errors.New("text describes a list that does not follow it; write it without -noout"), nil)
	}
	f.awaitsDumpedList, f.lastSerial = false, nil
}

// base64Lines returns the first lines that have nothing but base64, up to an empty one or the padding.
func base64Lines(content []byte) (encoded, rest []byte) {
	for rest = content; !bytes.HasSuffix(encoded, []byte("=")); {
		line, after := cutLine(rest)
		if len(line) == 0 || len(bytes.Trim(line, base64Alphabet)) > 0 {
			break
		}
		encoded = append(encoded, line...)
		rest = bytes.TrimPrefix(bytes.TrimPrefix(after, []byte("\r")), []byte("\n"))
	}
	return encoded, rest
}

// decodeBase64 decodes invalid characters as zeros, so that the rest of a damaged list stays aligned.
func decodeBase64(text []byte) (der []byte) {
	for part := range bytes.SplitSeq(bytes.Join(bytes.Fields(text), nil), []byte("=")) {
		for i, b := range part {
			if strings.IndexByte(base64Alphabet, b) < 0 {
				part[i] = 'A'
			}
		}
		der, _ = base64.RawStdEncoding.AppendDecode(der, part) // a part that is cut off is found when it is parsed
	}
	return der
}
