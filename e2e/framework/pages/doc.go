// Package pages extracts commands and code from the pages of the manual, and runs the commands. It
// also reads the alert rules, whose runbooks are in the manual.
package pages
