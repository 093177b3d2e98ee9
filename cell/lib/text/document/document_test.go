package document_test

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell/lib/text/document"
)

// read parses a file with a name, a mapping of sizes and a list, and summarizes it in a line.
func read(text string) (string, error) {
	var out []string
	add := func(n *yaml.Node, at string) { out = append(out, at+"="+document.Resolved(n).Value) }
	r := document.New("f.yaml")
	if root := r.Root([]byte(text), 1000); root != nil {
		r.Mapping(root, "",
			document.Key{"name", add},
			document.Key{"sizes", func(n *yaml.Node, at string) {
				r.Mapping(n, at, document.Key{"width", add}, document.Key{"height", add})
			}},
			document.Key{"items", func(n *yaml.Node, at string) { r.Each(n, at, add) }},
		)
	}
	return strings.Join(out, " "), r.Err()
}

func TestRead(t *testing.T) {
	const want = "name=a sizes.width=3 items[0]=x items[1]=y"
	for name, text := range map[string]string{
		"yaml":    "name: a\nsizes:\n  width: 3\nitems:\n  - x\n  - y\n",
		"windows": "\ufeffname: a\r\nsizes:\r\n  width: 3\r\nitems: [x, y]\r\n",
		"json":    `{"name":"a","sizes":{"width":3},"items":["x","y"]}`,
		"aliases": "name: &n a\nsizes: {width: 3}\nitems: [x, y]\n",
	} {
		if got, err := read(text); err != nil || got != want {
			t.Errorf("%s: %s, %v", name, got, err)
		}
	}
	for _, text := range []string{"", "# nothing\n", "sizes:\nitems:\n"} {
		if got, err := read(text); err != nil || got != "" {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
}

// Strict YAML parsers reject these, but users' files may have them.
func TestReadLenientYAML(t *testing.T) {
	for text, want := range map[string]string{
		"{name: -}":            "name=-",
		"items: [mail:]":       "items[0]=mail:",
		`name: "a"# a comment`: "name=a",
	} {
		if got, err := read(text); err != nil || got != want {
			t.Errorf("%s: %s, %v", text, got, err)
		}
	}
}

// All errors are reported together and in order, each with its line and remedy.
func TestFaults(t *testing.T) {
	for name, c := range map[string]struct{ text, says string }{
		"all": {
			"nam: a\nsizes: {width: 3, colour: red, width: 4}\nitems: x\n",
			"f.yaml:1: nam is not a known key: did you mean name?\n" +
				"f.yaml:2: sizes.colour is not a known key: use width, height\n" +
				"f.yaml:2: sizes.width appears twice: remove one of them\n" +
				"f.yaml:3: items is not a list: write its items as - key: value",
		},
		"list": {
			"- a\n", "f.yaml:1: is not a mapping of keys to values: write it as key: value",
		},
		"second document": {
			"name: a\n---\nname: b\n",
			"f.yaml:2: the file contains a second document: remove one of them",
		},
		"tab": {"sizes:\n\twidth: 3\n", "line 2 is indented with a tab: use spaces"},
		"no-break space": {
			"name:\u00a0a\nsizes: {}\n", "line 1 has a no-break space: use a normal space",
		},
		"code fence": {"```yaml\nname: a\n```\n", "remove the lines with ```"},
		"cron": {
			"sizes: {}\nname: */5 * * * *\n", "line 2 has a value that begins with *",
		},
		"cron by name": {"sizes: {}\nname: @daily\n", "put it in quotes"},
		"too long": {
			strings.Repeat("#", 1001), "f.yaml: has 1001 bytes, but the limit is 1000",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := read(c.text); err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v\nwant\n%s", err, c.says)
			}
		})
	}
}

func TestNearest(t *testing.T) {
	words := []string{"submit", "get", "list", "wait", "cancel"}
	for in, want := range map[string]string{
		"sumbit": "submit", "gte": "get", "cancle": "cancel", "wiat": "wait", "xyzzy": "", "": "",
		strings.Repeat("a", 300): "",
	} {
		if got, ok := document.Nearest(in, words); got != want || ok != (want != "") {
			t.Errorf("Nearest(%.20q) = %q, %v", in, got, ok)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		word := rapid.SampledFrom(words).Draw(t, "word")
		if got, ok := document.Nearest(word, words); !ok || got != word {
			t.Fatalf("the nearest to %s is %s", word, got)
		}
	})
}
