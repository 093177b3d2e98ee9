package main

import (
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func installed(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// The release is built twice for this machine, and opened with the tools that users have.
func TestRelease(t *testing.T) {
	source, err := os.ReadFile("../../dataplane/typescript/package.json")
	if err != nil {
		t.Fatal(err)
	}
	version := "v" + string(versionNumber.Find(source))
	build := func() *release {
		r := &release{
			root: "../..", out: t.TempDir(), version: version, targets: []string{hostTarget},
			sdks: installed("python3") && installed("npm"),
		}
		if err := r.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		return r
	}
	first := build()
	t.Setenv("TZ", "Asia/Tokyo")
	t.Setenv("GOFLAGS", "-tags=other")
	if second := build(); !maps.Equal(first.sums, second.sums) {
		t.Errorf("two builds differ:\n%x\n%x", first.sums, second.sums)
	}
	for _, tc := range []struct{ needs, script, want string }{
		{"true", "sha256sum --check SHA256SUMS", ".deb: OK"},
		{"true", "tar xf *_linux_*.tar.gz && */fairlead version", version},
		{"true", "tar xOf *_chart.tgz fairlead/Chart.yaml", `appVersion: "` + version + `"`},
		{"true", "tar xOf *_chart.tgz fairlead/Chart.yaml", `version: "` + version[1:] + `"`},
		{"true", "tar tf *_chart.tgz", "fairlead/templates/_helpers.tpl"},
		{"true", "cat *.cdx.json", "pkg:golang/github.com/hashicorp/raft@v"},
		{"true", "cat */" + licensesFile, "Mozilla Public License"},
		{"true", ". */completions/fairlead.bash && complete -p fairlead", "__start_fairlead"},
		{"type groff", "groff -man -Tascii -P-cbu */man/fairlead-job-submit.1", "--payload-file"},
		{"true", "ls */man", "fairlead-backup-restore.1"}, // only help --all lists backup
		{"type dpkg", "dpkg --contents *.deb", "./usr/lib/systemd/system/fairlead-agent@.service"},
		{
			"type dpkg", "dpkg-deb -R *.deb d && cd d && md5sum -c DEBIAN/md5sums",
			"bin/fairlead: OK",
		},
		{
			"type skopeo",
			"skopeo --insecure-policy copy --all oci-archive:$(ls *.tar) dir:i", "Writing",
		},
	} {
		if _, err := output(t.Context(), first.out, nil, "bash", "-c", tc.needs); err != nil {
			t.Logf("left out: %s", tc.script)
			continue
		}
		out, err := output(t.Context(), first.out, nil, "bash", "-c", tc.script)
		if err != nil || !strings.Contains(out, tc.want) {
			t.Errorf("%s: want %q, got %.500s, %v", tc.script, tc.want, out, err)
		}
	}
}

func TestSDKsOfAnotherVersionAreRejected(t *testing.T) {
	if !installed("python3") || !installed("npm") {
		t.Skip("packing the SDKs needs python3 and npm")
	}
	r := &release{root: "../..", out: t.TempDir(), version: "v0.0.1", sdks: true}
	err := r.run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "make version NEXT=0.0.1") {
		t.Errorf("got %v, want the command that sets the version", err)
	}
}

func TestDebianVersionsRise(t *testing.T) {
	if !installed("dpkg") {
		t.Skip("dpkg is not installed")
	}
	last := "0~"
	for i, version := range []string{
		"f96bb6c", "84dbf7f-dirty", "v0.1.0-rc.1", "v0.1.0-rc.1-2-gabc", "v0.1.0", "v0.1.0-9-gfff",
		"v0.1.0-10-gaaa", "0.1.1",
	} {
		next := (&release{version: version, time: time.Unix(int64(i), 0)}).debianVersion()
		_, err := output(t.Context(), ".", nil, "dpkg", "--compare-versions", last, "lt", next)
		if err != nil {
			t.Errorf("%s does not follow %s", next, last)
		}
		last = next
	}
}
