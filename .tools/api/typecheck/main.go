// Typecheck checks the types of packages for the system that GOOS and GOARCH name. It works from
// source, whereas go vet would first compile every dependency for that system, which takes minutes.
//
//	GOOS=darwin GOARCH=arm64 typecheck -tests ./...
package main

import (
	"flag"
	"log"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	log.SetFlags(0)
	tests := flag.Bool("tests", false, "also check the tests")
	flag.Parse()

	// With the syntax of all dependencies, the loader needs no export data from the compiler.
	const fromSource = packages.NeedName | packages.NeedImports | packages.NeedDeps |
		packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesSizes
	loaded, err := packages.Load(&packages.Config{Mode: fromSource, Tests: *tests}, flag.Args()...)
	if err != nil {
		log.Fatal(err)
	}
	if len(loaded) == 0 {
		log.Fatalf("no package matches %q", flag.Args())
	}

	if packages.PrintErrors(loaded) > 0 {
		os.Exit(1)
	}
	log.Printf("%d packages have no type errors", len(loaded))
}
