// Package agentconfig holds the sections "agent" and "dev" of the configuration: their keys,
// defaults, limits and checks. Package config fills them from flags, variables and a file.
package agentconfig
