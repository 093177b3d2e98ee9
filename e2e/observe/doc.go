// Package observe checks what real processes report about themselves: measures, metrics, alerts
// and traces. Its tests run only with FAIRLEAD_CLUSTER=1.
package observe
