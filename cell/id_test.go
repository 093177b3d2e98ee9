package cell_test

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

func TestParseTenantID(t *testing.T) {
	cases := map[string]struct {
		id, want string // want is empty where the id cannot be
	}{
		"a number":                    {"4711", "4711"},
		"of an identity provider":     {"auth0|5f7c", "auth0|5f7c"},
		"an address":                  {"ops@acme.com", "ops@acme.com"},
		"a path":                      {"org/acme", "org/acme"},
		"two dots":                    {"..", ".."},
		"an umlaut":                   {"größe", "größe"},
		"a decomposed umlaut":         {"gro\u0308\u00dfe", ""},
		"a Kelvin sign":               {"\u212aate", ""},
		"a compatibility ideograph":   {"\uf900", ""},
		"a ligature":                  {"\ufb01rm", "\ufb01rm"},
		"capitals":                    {"ACME", "ACME"},
		"another script":              {"株式会社", "株式会社"},
		"a name with a space":         {"Acme, Inc. 100%", "Acme, Inc. 100%"},
		"joined emoji":                {"👩\u200d🚀", "👩\u200d🚀"},
		"the longest":                 {strings.Repeat("x", 128), strings.Repeat("x", 128)},
		"short enough once composed":  {strings.Repeat("o\u0308", 64), ""},
		"one byte too long":           {strings.Repeat("x", 129), ""},
		"a megabyte":                  {strings.Repeat("o\u0308", 1<<18), ""},
		"nothing":                     {"", ""},
		"a space first":               {" acme", ""},
		"a fixed space last":          {"acme\u00a0", ""},
		"a byte order mark":           {"\ufeffacme", ""},
		"a line break":                {"ac\nme", ""},
		"a line separator":            {"ac\u2028me", ""},
		"a zero byte":                 {"acme\x00", ""},
		"an escape":                   {"acme\x1b[31m", ""},
		"a Latin-1 control character": {"ac\u0085me", ""},
		"letters turned round":        {"ac\u202eme", ""},
		"a direction mark":            {"ac\u200fme", ""},
		"Latin 1":                     {"gr\xf6\xdfe", ""},
		"Latin 1 that was replaced":   {"gr\ufffd\ufffde", ""},
		"half a character":            {"acme\xc3", ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			id, err := cell.ParseTenantID("id", c.id)
			if c.want != "" {
				if err != nil || string(id) != c.want {
					t.Errorf("%q, %v", id, err)
				}
				return
			}
			fieldError(t, err, "id")
			if err != nil &&
				(strings.ContainsAny(err.Error(), "\n\x00\x1b\u202e\u200f") ||
					!utf8.ValidString(err.Error())) {
				t.Errorf("the error contains unprintable input: %q", err)
			}
		})
	}
}

// Stored IDs are in the normal form of Unicode 15, whatever the toolchain's version.
func TestTenantIDIgnoresLaterUnicode(t *testing.T) {
	for name, c := range map[string]struct {
		id    string
		valid bool
	}{
		"a later mark is not reordered":    {"x\u0897\u0323", true},
		"a later mark blocks composition":  {"e\u1add\u0301", true},
		"a later letter does not compose":  {"\U000105d2\u0307", true},
		"later vowels do not compose":      {"\U00016d67\U00016d67", true},
		"the text around them is composed": {"ö\u0897ü", true},
		"the text after them is not":       {"ö\u0897u\u0308", false},
		"a mark of Unicode 15 is ordered":  {"x\u0323\U0001e08f", true},
		"a mark of Unicode 15 is not":      {"x\U0001e08f\u0323", false},
		"later marks need no joiner":       {"x" + strings.Repeat("\u0897", 31), true},
	} {
		if id, err := cell.ParseTenantID("id", c.id); (err == nil) != c.valid || string(id) != c.id {
			t.Errorf("%s: %+q became %+q, %v", name, c.id, id, err)
		}
	}
}

// Earlier releases stored the normal form of any ID, so every normal form must stay valid.
func TestStoredTenantIDsStayValid(t *testing.T) {
	marks := rapid.StringMatching(`[aKx\x{212a}\x{1100}\x{1161}]{1,3}[\x{301}\x{323}\x{344}]{0,40}`)
	rapid.Check(t, func(t *rapid.T) {
		stored := norm.NFC.String(marks.Draw(t, "id"))
		if _, err := cell.ParseTenantID("f", stored); err != nil && len(stored) <= cell.IDBytesMax {
			t.Fatal(err)
		}
	})
}

// anyText draws ordinary characters, and occasionally invalid UTF-8.
func anyText(t *rapid.T) string {
	return rapid.OneOf(rapid.String(), rapid.StringMatching(`[a-z0-9@|/ %,ö́̈-]{1,20}`),
		rapid.Map(rapid.SliceOfN(rapid.Byte(), 0, 20), func(b []byte) string {
			return string(b)
		})).Draw(t, "id")
}

func TestTenantIDProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := anyText(t)
		header := cell.EscapeID(s)
		if back, err := cell.UnescapeID("f", header); err != nil || back != s {
			t.Fatalf("%q became %q and %q, %v", s, header, back, err)
		}
		for _, c := range []byte(header) {
			if c <= ' ' || c > '~' || c == ',' {
				t.Fatalf("%q is escaped as %q", s, header)
			}
		}
		if cell.PlainID(s) && header != s {
			t.Fatalf("%q, which is a plain ID, is escaped as %q", s, header)
		}
		id, err := cell.ParseTenantID("f", s)
		if err != nil {
			return
		}
		if string(id) != s || len(id) > cell.IDBytesMax {
			t.Fatalf("%+q became %+q", s, id)
		}
		if strings.ContainsFunc(s, func(r rune) bool {
			return !unicode.Is(rangetable.Assigned("15.0.0"), r)
		}) {
			return // package norm follows a later version
		}
		if !norm.NFC.IsNormalString(string(id)) {
			t.Fatalf("%q is %q, which is not normal", s, id)
		}
		if other, err := cell.ParseTenantID("f", norm.NFD.String(s)); err == nil && other != id {
			t.Fatalf("%q parses as %q, but its decomposed form as %q", s, id, other)
		}
	})
}

func TestUnescapeIDRejects(t *testing.T) {
	for _, s := range []string{"%", "50%", "a%2", "100%off", "%zz", "%%41"} {
		_, err := cell.UnescapeID("Fairlead-Tenant", s)
		fieldError(t, err, "Fairlead-Tenant")
	}
}

func TestFoldID(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"Acme", "aCME", true},
		{"Größe", "GRÖßE", true},
		{"ΣΑΣ", "σας", true},
		{"acme", "acme2", false},
		{"ops@acme.com", "Ops@Acme.com", true},
	} {
		if got := cell.FoldID(c.a) == cell.FoldID(c.b); got != c.same {
			t.Errorf("%s and %s: %v", c.a, c.b, got)
		}
	}
}
