package setting

import (
	"net/netip"
	"strings"
)

// Loopback reports whether host, without a port, is this machine by its name or address alone: no name is looked up.
func Loopback(host string) bool {
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}
