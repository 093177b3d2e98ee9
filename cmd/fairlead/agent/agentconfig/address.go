package agentconfig

import (
	"net"
	"strconv"
	"strings"
)

// checkListen returns the port of a listen address, or a description of the problem.
func checkListen(s string) (port uint64, problem string) {
	host, text, err := net.SplitHostPort(s)
	if err != nil {
		return 0, "is not an address and a port"
	}
	if host != "" && net.ParseIP(host) == nil && host != "localhost" {
		return 0, "is not an address of this machine"
	}
	if port, err = strconv.ParseUint(text, 10, 16); err != nil {
		return 0, "needs a port from 0 to 65535"
	}
	return port, ""
}

// checkHostPort describes the problem with s as a remote host and port, or returns "".
func checkHostPort(s string) string {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return "is not a host and a port"
	}
	if problem := checkHost(host); problem != "" {
		return problem
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "needs a port from 1 to 65535"
	}
	return ""
}

// checkHost describes the problem with a host name or address, or returns "".
func checkHost(host string) string {
	ip := net.ParseIP(host)
	switch {
	case host == "":
		return "has no host"
	case ip != nil && ip.IsUnspecified():
		return "is a wildcard address, which other agents cannot connect to"
	case ip == nil && (len(host) > 253 || strings.ContainsFunc(host, invalidInHost)):
		return "has an invalid character in its host name"
	}
	return ""
}

func invalidInHost(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' &&
		r != '.' && r != '_'
}
