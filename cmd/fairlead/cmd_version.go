package main

import (
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/root"
)

// version and commit are set at link time, as in the Makefile: -ldflags "-X main.version=1.2.3".
// The commit may end in -dirty. Unset values come from the binary's build information.
var version, commit string

// nextVersion is the version of this source tree and of the SDKs in it. Change it with "make
// version". A binary that was not built as a release appends -dev.
const nextVersion = "0.19.0"

// protocol is the API version that this binary uses.
const protocol = "fairlead.v1"

func buildVersion() root.Build {
	b := root.Build{
		Version: version, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		Protocol: protocol,
	}
	info, ok := debug.ReadBuildInfo()
	if ok {
		for _, s := range info.Settings {
			switch s.Key {
			case "vcs.revision":
				b.Commit = s.Value
			case "vcs.time":
				b.Time = s.Value
			case "vcs.modified":
				b.Modified = s.Value == "true"
			}
		}

		if b.Version == "" && releaseVersion(info.Main.Version) { // go install ...@v1.2.3
			b.Version = strings.TrimPrefix(info.Main.Version, "v")
		}
	}

	if b.Commit == "" {
		b.Commit, b.Modified = strings.CutSuffix(commit, "-dirty")
	}
	if b.Version == "" {
		b.Version = nextVersion + "-dev"
	}
	return b
}

// releaseVersion reports whether a module version names a release, and not a commit or a checkout.
func releaseVersion(v string) bool {
	return strings.HasPrefix(v, "v") && !strings.ContainsAny(v, "-+")
}
