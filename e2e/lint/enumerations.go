package lint

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"
)

// A Member is one constant of an enumeration or a bit set. Names begin with the package's directory.
type Member struct {
	// Set is the name of its type. Without a named type, it is that of the block's first constant.
	Set         string
	Name, Value string
	Pos         string
}

// Enumerations holds the enumerations and bit sets of the packages that can store data.
type Enumerations struct {
	Members []Member
	// Encoded maps each type that is known to reach an encoder to the position of such a call.
	Encoded map[string]string
	// LevelMin is the minimum feature level, and Level the highest that has a constant. Those
	// constants are not members, because each release deletes the oldest.
	LevelMin, Level int
}

// mayStore reports whether a package's constants can reach a server's disk. The scheduler and the
// statistics keep their state in memory, and the simulator is not a server.
func mayStore(dir string) bool {
	within := func(parent string) bool { return strings.HasPrefix(dir+"/", parent+"/") }
	return slices.ContainsFunc([]string{"cell", "control", "migrate", "placement", "proto"}, within) &&
		!slices.ContainsFunc([]string{"cell/sched", "cell/measure", "cell/sim", rpc}, within)
}

// Enumerations searches the source, including the code that is generated from the schemas.
func (t *Tree) Enumerations(exports Exports) (*Enumerations, error) {
	found := &Enumerations{Encoded: map[string]string{}}
	imports := importer.ForCompiler(t.Fset, "gc", exports.open)
	for _, p := range t.Packages {
		if !mayStore(p.Dir) {
			continue
		}
		var files []*ast.File
		for _, f := range p.Files {
			if !f.Test && t.built(f) {
				files = append(files, f.Syntax)
			}
		}

		s := &enumerationSearch{tree: t, found: found, selectors: map[types.Object]bool{}}
		s.info = &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{},
			Defs:  map[*ast.Ident]types.Object{},
			Uses:  map[*ast.Ident]types.Object{},
		}
		config := types.Config{Importer: imports, IgnoreFuncBodies: p.Generated()}
		if _, err := config.Check(module+"/"+p.Dir, t.Fset, files, s.info); err != nil {
			return nil, fmt.Errorf("%s does not compile: %w", p.Dir, err)
		}

		for _, f := range files {
			ast.Inspect(f, s.visit)
		}
		for _, block := range s.blocks {
			s.addMembers(block)
		}
	}
	return found, nil
}

// enumerationSearch searches one package.
type enumerationSearch struct {
	tree   *Tree
	info   *types.Info
	found  *Enumerations
	blocks []*ast.GenDecl // of constants
	// selectors holds the names that are used as a case or as a bit.
	selectors map[types.Object]bool
}

func (s *enumerationSearch) visit(node ast.Node) bool {
	var selectors []ast.Expr
	switch n := node.(type) {
	case *ast.GenDecl:
		if n.Tok == token.CONST {
			s.blocks = append(s.blocks, n)
		}
	case *ast.CallExpr:
		if s.isEncoder(n.Fun) {
			for _, arg := range n.Args {
				s.addEncoded(s.info.TypeOf(arg), n.Pos())
			}
		}
	case *ast.CompositeLit:
		s.addRows(n)
	case *ast.CaseClause:
		selectors = n.List
	case *ast.BinaryExpr:
		if n.Op == token.AND || n.Op == token.OR {
			selectors = []ast.Expr{n.X, n.Y}
		}
	}

	for _, x := range selectors {
		if name, ok := x.(*ast.Ident); ok {
			s.selectors[s.info.Uses[name]] = true
		}
	}
	return true
}

// addMembers adds a block's constants of our own types, and the others if they look enumerated.
func (s *enumerationSearch) addMembers(block *ast.GenDecl) {
	add := func(set types.Object, c *types.Const) {
		s.found.Members = append(s.found.Members,
			Member{qualified(set), qualified(c), c.Val().ExactString(), s.tree.at(c.Pos())})
	}

	var plain []*types.Const
	enumerated := false
	for node := range ast.Preorder(block) {
		name, ok := node.(*ast.Ident)
		if !ok || name.Name == "_" {
			continue
		}
		enumerated = enumerated || name.Name == "iota"

		c, ok := s.info.Defs[name].(*types.Const)
		if !ok || s.found.addLevel(c) {
			continue
		}
		if named, ok := types.Unalias(c.Type()).(*types.Named); !ok {
			plain = append(plain, c)
			enumerated = enumerated || s.selectors[c] || countsUp(plain)
		} else if ours(named) && c.Parent() == c.Pkg().Scope() {
			add(named.Obj(), c)
		}
	}

	if enumerated {
		for _, c := range plain {
			add(plain[0], c)
		}
	}
}

// addLevel records a constant such as cell.LevelMin or cell.Level16, and reports whether c is one.
func (e *Enumerations) addLevel(c *types.Const) bool {
	suffix, isLevel := strings.CutPrefix(qualified(c), "cell.Level")
	value := c.Val().ExactString()
	level, err := strconv.Atoi(value)
	if !isLevel || err != nil || (suffix != "Min" && suffix != value) {
		return false
	}

	if suffix == "Min" {
		e.LevelMin = level
	}
	e.Level = max(e.Level, level)
	return true
}

// countsUp reports whether the last two constants are consecutive numbers.
func countsUp(list []*types.Const) bool {
	if len(list) < 2 {
		return false
	}
	previous, isNumber := constant.Val(list[len(list)-2].Val()).(int64)
	last, _ := constant.Val(list[len(list)-1].Val()).(int64)
	return isNumber && last == previous+1
}

// addRows adds the rows of a table that numbers them without constants, as that of the control
// plane's commands does.
func (s *enumerationSearch) addRows(table *ast.CompositeLit) {
	for _, element := range table.Elts {
		row, ok := element.(*ast.KeyValueExpr)
		if !ok {
			return
		}

		number, isLiteral := row.Key.(*ast.BasicLit)
		rowType, isNamed := s.info.TypeOf(row.Value).(*types.Named)
		if isLiteral && number.Kind == token.INT && isNamed && ours(rowType) {
			set := qualified(rowType.Obj())
			s.found.Members = append(s.found.Members, Member{
				set, set + "." + number.Value, types.ExprString(row.Value), s.tree.at(row.Pos()),
			})
		}
	}
}

// isEncoder reports whether a function serializes its arguments: with protobuf, JSON or gob, or as
// one field in the log of a cell or of the control plane.
func (s *enumerationSearch) isEncoder(function ast.Expr) bool {
	if selector, ok := function.(*ast.SelectorExpr); ok {
		function = selector.Sel
	}
	name, _ := function.(*ast.Ident)
	f, ok := s.info.Uses[name].(*types.Func)
	if !ok {
		return false
	}

	if sig := f.Signature(); sig.TypeParams().Len() > 0 && sig.Params().Len() > 0 {
		return strings.HasSuffix(strings.ToLower(sig.Params().At(0).Type().String()), ".wire")
	}
	return strings.HasPrefix(f.Name(), "Marshal") || f.FullName() == "(*encoding/gob.Encoder).Encode"
}

// addEncoded records a type and the types of its exported parts.
func (s *enumerationSearch) addEncoded(t types.Type, call token.Pos) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		sent := strings.HasSuffix(t.Obj().Name(), "Response") // and not stored
		if ours(t) && !sent && s.found.Encoded[qualified(t.Obj())] == "" {
			s.found.Encoded[qualified(t.Obj())] = s.tree.at(call)
			s.addEncoded(t.Underlying(), call)
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() {
				s.addEncoded(field.Type(), call)
			}
		}
	case interface{ Elem() types.Type }:
		s.addEncoded(t.Elem(), call)
	}
}

func ours(t *types.Named) bool {
	return t.Obj().Pkg() != nil && strings.HasPrefix(t.Obj().Pkg().Path(), module+"/")
}

func qualified(o types.Object) string {
	return strings.TrimPrefix(o.Pkg().Path(), module+"/") + "." + o.Name()
}
