// Package temporal measures tenant isolation in Fairlead and in Temporal under the same load. It is
// a separate module because Temporal's server takes minutes to compile. README.md has the method.
package temporal
