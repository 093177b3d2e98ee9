package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
)

const licensesFile = "THIRD_PARTY_LICENSES"

// inventory returns a CycloneDX list of the modules that are linked into a binary, and their
// licences, most of which have to travel with it.
func (r *release) inventory(ctx context.Context, binary string) (sbom, licenses []byte, err error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return nil, nil, err
	}
	list := []string{"go", "list", "-m", "-f", "{{.Dir}}"}
	for _, module := range info.Deps {
		list = append(list, module.Path)
	}
	modules, err := output(ctx, r.root, nil, list...)
	if err != nil {
		return nil, nil, err
	}
	goRoot, err := output(ctx, r.root, nil, "go", "env", "GOROOT")
	if err != nil {
		return nil, nil, err
	}
	dirs := strings.Split(modules+goRoot, "\n")
	std := &debug.Module{Path: "stdlib", Version: strings.TrimPrefix(info.GoVersion, "go")}
	var components []object
	for i, module := range append(info.Deps, std) {
		text, err := licenseIn(dirs[i])
		if err != nil {
			return nil, nil, err
		}
		licenses = fmt.Appendf(licenses, "== %s %s\n\n%s", module.Path, module.Version, text)
		components = append(components, component("library", module.Path, module.Version))
	}
	return encode(object{
		"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "components": components,
		"metadata": object{
			"timestamp": r.time, "component": component("application", info.Main.Path, r.version),
		},
	}), licenses, nil
}

func component(kind, path, version string) object {
	purl := "pkg:golang/" + path + "@" + url.QueryEscape(version)
	return object{"type": kind, "name": path, "version": version, "purl": purl, "bom-ref": purl}
}

func licenseIn(dir string) ([]byte, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)(-[\w.]+|\.md|\.txt)?$`)
	var all []byte
	for _, entry := range entries {
		if entry.IsDir() || !names.MatchString(entry.Name()) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		all = fmt.Appendf(all, "%s\n", text)
	}
	if all == nil {
		return nil, fmt.Errorf("%s has no licence file: find out whether it may be distributed", dir)
	}
	return all, nil
}
