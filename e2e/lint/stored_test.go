package lint

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

var release = flag.Bool("release", false, "record the stored enumerations as released")

func TestStoredEnumerations(t *testing.T) {
	t.Parallel()
	tree := loadModule(t)
	var packages []string
	for _, p := range tree.Packages {
		if mayStore(p.Dir) {
			packages = append(packages, "./"+p.Dir)
		}
	}
	exports, err := LoadExports(t.Context(), tree.Root, packages...)
	if err != nil {
		t.Fatal(err)
	}
	found, err := tree.Enumerations(exports)
	if err != nil {
		t.Fatal(err)
	}

	declarations := readText(t, tree.Root, storedFile)
	if *release {
		baseline := []byte(found.Baseline(declarations))
		if err := os.WriteFile(filepath.Join(tree.Root, releasedFile), baseline, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	report(t, tree.CheckStored(found, declarations, readText(t, tree.Root, releasedFile)))
}

const releasedSource = `package cell
const (LevelMin = 1; Level2 = 2)
type Color uint8
const (Red Color = iota; Green)
const (bold = 1 << iota; italic)
const (recordJob = 12; recordKey = 13)
const hasLog = 4
func logged(flags int) bool { return flags&hasLog != 0 }
type command struct{}
var commands = [9]command{1: command{}}
func Marshal(any)  {}
`

// enumerationsIn searches a package that has a test of the member Blue.
func enumerationsIn(t *testing.T, source string) (*Tree, *Enumerations) {
	t.Helper()
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{
		"cell/a.go":      {Data: []byte(source)},
		"cell/a_test.go": {Data: []byte("package cell; func TestBlue() { needs(Blue, Level3) }")},
	}); err != nil {
		t.Fatal(err)
	}

	tree, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	found, err := tree.Enumerations(nil)
	if err != nil {
		t.Fatal(err)
	}
	return tree, found
}

func TestCheckStored(t *testing.T) {
	t.Parallel()
	_, released := enumerationsIn(t, releasedSource)
	after := func(text, added string) string {
		return strings.Replace(releasedSource, text, text+added, 1)
	}
	levels := func(constants string) string {
		return strings.Replace(releasedSource, "LevelMin = 1; Level2 = 2", constants, 1)
	}
	blue := after("Green", "; Blue")
	shape := releasedSource + `type Shape string; const Round Shape = "round"`
	encoded := shape + "; func save(job *struct{ Shapes []Shape }) { Marshal(job) }"

	for name, test := range map[string]struct{ source, declarations, want string }{
		"a level":        {after("Level2 = 2", "; Level3 = 3"), "", ""},
		"a new minimum":  {levels("LevelMin = 2"), "", ""},
		"a high minimum": {levels("LevelMin = 3"), "", "cell.LevelMin of 3"},
		"after a new minimum": {
			levels("LevelMin = 2; Level3 = 3") + "const Blue Color = 9",
			"level 3 cell.Blue TestBlue", "",
		},

		"a quantity":       {releasedSource + "const jobsMax = 100", "", ""},
		"a member":         {blue, "", "cannot read cell.Blue = 2"},
		"a distant member": {releasedSource + "const Blue Color = 9", "", "cell.Blue = 9"},
		"a bit":            {after("italic", "; wide"), "", "cell.wide = 4"},
		"a lone bit":       {after("flags&hasLog != 0", "&& flags&x != 0") + "const x = 8", "", "cell.x"},
		"a number":         {after("= 13", "; recordLog = 40"), "", "cell.recordLog = 40"},
		"a row":            {after("1: command{}", ", 7: command{}"), "", "cell.command.7"},
		"a type":           {shape, "", "cell.Round"},

		"gated":            {blue, "level 3 cell.Blue TestBlue", ""},
		"a released level": {blue, "level 2 cell.Blue TestBlue", "unreleased level 3"},
		"no test":          {blue, "level 3 cell.Blue TestRed", "needs a test"},
		"another's test":   {shape, "level 3 cell.Round TestBlue", "needs a test"},
		"renumbered":       {after("= iota", "; Blue"), "level 3 cell.Blue TestBlue", "cell.Green = 1"},

		"unstored":      {shape, "unstored cell Shape # a comment", ""},
		"encoded":       {encoded, "unstored cell Shape", "is encoded at"},
		"stored before": {blue, "unstored cell Color", "may have stored cell.Red"},
		"stale":         {releasedSource, "unstored cell Shape", "does not exist"},
		"malformed":     {releasedSource, "level 3", "write unstored"},
	} {
		tree, found := enumerationsIn(t, test.source)
		got := tree.CheckStored(found, test.declarations, released.Baseline(""))
		if (len(got) == 0) != (test.want == "") || !strings.Contains(fmt.Sprint(got), test.want) {
			t.Errorf("%s: got %v, want %q", name, got, test.want)
		}
	}
}
