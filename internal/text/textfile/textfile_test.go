package textfile

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	for _, tc := range []struct{ name, file, want string }{
		{"plain", "größe\n\tzwei \n", "größe\n\tzwei \n"},
		{"empty", "", ""},
		{"of Notepad", "\uFEFFone\r\ntwo\r\n", "one\r\ntwo\r\n"},
		{"a mark alone", "\uFEFF", ""},
		{"joined, all with marks", "\uFEFF\uFEFFone\n\uFEFFtwo\n", "one\ntwo\n"},
		{"a mark within a line", "o\uFEFFne\n", "o\uFEFFne\n"},
		{"of an old Mac", "\uFEFFone\rtwo\r", "one\ntwo\n"},
		{"a carriage return within a line", "o\rne\n", "o\rne\n"},
		{"U+FFFD, which somebody has written", "\uFFFD\n", "\uFFFD\n"},
	} {
		before := strings.Clone(tc.file)
		got, err := Decode([]byte(tc.file))
		if err != nil || string(got) != tc.want || tc.file != before {
			t.Errorf("%s: got %q, %v: want %q", tc.name, got, err, tc.want)
		}
	}
}

func TestDecodeNamesWhatIsNoText(t *testing.T) {
	for _, tc := range []struct{ name, file, says string }{
		{"of PowerShell", "\xFF\xFEo\x00n\x00e\x00", "is UTF-16"},
		{"big-endian", "\xFE\xFF\x00o\x00n\x00e", "is UTF-16"},
		{"four bytes a letter", "\xFF\xFE\x00\x00o\x00\x00\x00", "is UTF-32"},
		{"four bytes a letter, big-endian", "\x00\x00\xFE\xFF\x00\x00\x00o", "is UTF-32"},
		{"UTF-16 without a mark", "o\x00n\x00e\x00\n\x00t\x00", "line 1 has a zero byte"},
		{"of Excel", "PK\x03\x04…", "zip archive"},
		{"of a code page", "one\ntwo\nZo\xEB 12,50\n", "line 3 has the byte 0xEB"},
		{"cut off in a letter", "one\nZo\xC3", "line 2 has the byte 0xC3"},
	} {
		got, err := Decode([]byte(tc.file))
		if err == nil || got != nil || !strings.Contains(err.Error(), tc.says) || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("%s: got %q, %v: want an error that says %q, and to save it as UTF-8", tc.name, got, err, tc.says)
		}
	}
}

func TestCheckKeepsBytes(t *testing.T) {
	for file, want := range map[string]error{"{}\r\n": nil, "{}\r": nil, "\uFEFF{}\n": ErrMark, "{\n\uFEFF}": ErrMark} {
		bytesBefore := []byte(file)
		if err := Check(bytesBefore); !errors.Is(err, want) || !bytes.Equal(bytesBefore, []byte(file)) {
			t.Errorf("%q: %v, want %v", file, err, want)
		}
	}
	if err := Check([]byte("\xFF\xFE{\x00}\x00")); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("UTF-16: %v", err)
	}
}
