package definitions

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"warren/ctl/admin"
)

// What Write writes, Parse reads in the order of an import, whatever the order in which it was added.
func TestFileInTheOrderOfAnImport(t *testing.T) {
	added := []admin.Definition{
		{Section: admin.SectionQueues, JSON: `{"name":"q<1>"}`}, {Section: admin.SectionExchanges, JSON: `{"name":"x"}`},
		{Section: admin.SectionUsers, JSON: `{"name":"u"}`}, {Section: admin.SectionQueues, JSON: `{"name":"q2"}`},
	}
	var file strings.Builder
	err := Write(&file, "1.2", func(add func(admin.Definition) error) error {
		for _, d := range added {
			if err := add(d); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || !strings.Contains(file.String(), `"product_version":"1.2"`) {
		t.Fatalf("%v, %s", err, file.String())
	}
	got, err := Parse([]byte(file.String()))
	if want := []admin.Definition{added[2], added[1], added[0], added[3]}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

// Files that were saved on Windows.
func TestEncodings(t *testing.T) {
	const text = `{"queues": [{"name":"Größe 🐇"}]}`
	utf := func(order binary.AppendByteOrder, mark bool) []byte {
		var b []byte
		if mark {
			b = order.AppendUint16(b, 0xfeff)
		}
		for _, unit := range utf16.Encode([]rune(text)) {
			b = order.AppendUint16(b, unit)
		}
		return b
	}
	for name, file := range map[string][]byte{
		"a mark": []byte("\ufeff" + text), "UTF-16, little": utf(binary.LittleEndian, true), "UTF-16, big": utf(binary.BigEndian, true),
	} {
		if all, err := Parse(file); err != nil || len(all) != 1 || all[0].JSON != `{"name":"Größe 🐇"}` {
			t.Errorf("%s: %v, %v", name, all, err)
		}
	}
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		if _, err := Parse(utf(order, false)); err == nil || !strings.Contains(err.Error(), "UTF-16 without a byte order mark") {
			t.Errorf("%v without a mark: %v", order, err)
		}
	}
}

func TestFaultsOfAFile(t *testing.T) {
	var syntax *SyntaxError
	if _, err := Parse([]byte(`{"queues": nonsense}`)); !errors.As(err, &syntax) || syntax.Found != "onsense" {
		t.Errorf("%v", err)
	}
	if _, err := Parse([]byte(`[1]`)); !errors.Is(err, ErrNoObject) {
		t.Errorf("%v", err)
	}
	if _, err := Parse([]byte(`{"queues": {}}`)); err == nil || !strings.Contains(err.Error(), `"queues"`) {
		t.Errorf("%v", err)
	}
	if all, err := Parse([]byte(`{"shovels": [{}], "queues": [{}]}`)); err != nil || len(all) != 1 {
		t.Errorf("%v, %v", all, err)
	}
}

func TestCodePageIsRefusedWithItsPlace(t *testing.T) {
	_, err := Parse([]byte("{\"queues\": [\n {\"name\":\"Gr\xf6\xdfe\"}]}"))
	if err == nil || !strings.Contains(err.Error(), "line 2, column 13: the byte 0xF6 is not UTF-8") {
		t.Errorf("got %v", err)
	}
}

func TestSyntaxErrorHasItsPlace(t *testing.T) {
	_, err := Parse([]byte("{\n \"queues\": [],\n}"))
	if err == nil || !strings.HasSuffix(err.Error(), " at line 3, column 1") {
		t.Errorf("got %v", err)
	}
}
