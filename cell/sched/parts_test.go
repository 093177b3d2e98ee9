package sched

import (
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// methodsMax is the number of methods beyond which a type should be divided.
const methodsMax = 80

// partOrder maps the names of the parts' types, and the prefixes of their files, to their places.
// The exported methods come last.
type partOrder struct{ types, files map[string]int }

// readPartOrder takes the types from the fields of Scheduler, and the prefixes from doc.go.
func readPartOrder(t *testing.T) partOrder {
	t.Helper()
	order := partOrder{map[string]int{}, map[string]int{}}
	for f := range reflect.TypeFor[Scheduler]().Fields() {
		if f.Type.Kind() == reflect.Pointer {
			order.types[f.Type.Elem().Name()] = f.Index[0]
		}
	}
	for i, m := range matchesInDoc(t, `(?m)^//   - ([a-z]+) `) {
		order.files[m[1]] = i
	}

	last := len(order.types)
	for name := range strings.FieldsSeq("Scheduler Budgets Throttles Yields Sharing Query checker") {
		order.types[name] = last
	}
	for prefix := range strings.FieldsSeq("scheduler sharing query check parts doc") {
		order.files[prefix] = last
	}
	return order
}

func matchesInDoc(t *testing.T, pattern string) [][]string {
	t.Helper()
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}

	matches := regexp.MustCompile(pattern).FindAllStringSubmatch(string(doc), -1)
	if len(matches) == 0 {
		t.Fatalf("nothing in doc.go matches %s", pattern)
	}
	return matches
}

// functionsByFile returns the package's functions and methods, without those of tests.
func functionsByFile(t *testing.T) map[string][]*ast.FuncDecl {
	t.Helper()
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	functions := map[string][]*ast.FuncDecl{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(gotoken.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}

		functions[name] = nil
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok {
				functions[name] = append(functions[name], f)
			}
		}
	}
	return functions
}

// typeNames returns the identifiers in the types of a list, which may be nil.
func typeNames(list *ast.FieldList) (names []string) {
	if list == nil {
		return nil
	}

	for _, field := range list.List {
		for node := range ast.Preorder(field.Type) {
			if id, ok := node.(*ast.Ident); ok {
				names = append(names, id.Name)
			}
		}
	}
	return names
}

// addReachable adds a type, and all types that its values can lead to.
func addReachable(seen map[reflect.Type]bool, from reflect.Type) {
	if seen[from] {
		return
	}
	seen[from] = true

	containers := []reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}
	if slices.Contains(containers, from.Kind()) {
		addReachable(seen, from.Elem())
	}
	if from.Kind() == reflect.Struct {
		for f := range from.Fields() {
			addReachable(seen, f.Type)
		}
	}
}

// A call to a later part does not compile unless a field or a parameter leads there. This test
// rejects such fields, also those of shared records, and the next one rejects such parameters.
func TestPartsReachOnlyEarlierParts(t *testing.T) {
	order, scheduler := readPartOrder(t), reflect.TypeFor[Scheduler]()
	for part := range scheduler.Fields() {
		seen := map[reflect.Type]bool{}
		addReachable(seen, part.Type)

		for other := range seen {
			if other.PkgPath() == scheduler.PkgPath() && order.types[other.Name()] > part.Index[0] {
				t.Errorf("%v reaches %v, which comes after it", part.Type, other)
			}
		}
	}
}

func TestEachFileBelongsToOnePart(t *testing.T) {
	order := readPartOrder(t)
	for file, functions := range functionsByFile(t) {
		own, listed := order.files[file[:strings.IndexAny(file, "_.")]]
		if !listed {
			t.Errorf("the name of %s begins with no part that doc.go lists", file)
			continue
		}

		for _, f := range functions {
			for _, receiver := range typeNames(f.Recv) {
				if place, isPart := order.types[receiver]; isPart && place != own {
					t.Errorf("%s has %s.%s, which belongs to another part", file, receiver, f.Name)
				}
			}
			for _, parameter := range typeNames(f.Type.Params) {
				if order.types[parameter] > own {
					t.Errorf("%s in %s takes the later part %s", f.Name, file, parameter)
				}
			}
		}
	}
}

func TestNoTypeHasTooManyMethods(t *testing.T) {
	methods := map[string]int{}
	for _, functions := range functionsByFile(t) {
		for _, f := range functions {
			if f.Recv != nil {
				methods[typeNames(f.Recv)[0]]++
			}
		}
	}

	for name, n := range methods {
		if n > methodsMax {
			t.Errorf("%s declares %d methods, want at most %d", name, n, methodsMax)
		}
	}
}

func TestGuideNamesExistingFunctions(t *testing.T) {
	functions := functionsByFile(t)
	for _, m := range matchesInDoc(t, `(?:see|and|from)[\s/]+(\w+)[\s/]+in[\s/]+(\w+\.go)`) {
		name, file := m[1], m[2]
		named := func(f *ast.FuncDecl) bool { return f.Name.Name == name }
		if !slices.ContainsFunc(functions[file], named) {
			t.Errorf("doc.go refers to %s, which is not in %s", name, file)
		}
	}
}
