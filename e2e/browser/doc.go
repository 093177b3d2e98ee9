// Package browser tests the console and the example application in headless Chromium, against real
// processes. It is a module of its own, so that the product does not depend on a browser's driver.
//
// Its tests are skipped unless FAIRLEAD_CLUSTER is set and chromium is in PATH. With -shots DIR
// they keep a screenshot of every page, and with -picture FILE the overview for the README.
package browser
