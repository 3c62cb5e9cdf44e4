package calltrace

import (
	"slices"
	"strings"

	"limitd/internal/policy"
)

// MaxHops bounds Options.Hops.
const MaxHops = 16

// addressNames are what common loggers call the client's address, normalised, best first.
var addressNames = strings.Fields(`ip clientip remoteip remoteaddr ipaddress sourceip srcip requestclientip requestremoteip
	clienthost clientaddr downstreamremoteaddress cip requestremoteaddr httprequestremoteip ` + forwardedNames)

const forwardedNames = "forwardedfor xforwardedfor httpxforwardedfor requestheadersxforwardedfor requestxforwardedfor"

// forwardedAlias returns the column that the name forwarded_for stands for in any log, or -1.
func forwardedAlias(names []string) int {
	aliases := strings.Fields(forwardedNames)
	return slices.IndexFunc(names, func(name string) bool { return slices.Contains(aliases, normalise(name)) })
}

func (r *Reader) warnForwarded(used string) {
	if r.opts.Proxies == nil {
		r.warn(`requests were forwarded, so %.40q may be a proxy's address; set --trusted-proxies, or use the column "forwarded_for"`, used)
	}
}

func isAddress(column string) bool { return slices.Contains(addressNames, normalise(column)) }

// address returns the client's address in the text of an address column: without its port,
// which differs for each connection, and of a forwarded-for list only one entry.
func (r *Reader) address(text string) string {
	if r.opts.Proxies != nil && !absent(r.forwarded) {
		r.anyForwarded = true
		text = r.forwarded + "," + text // as the proxy appends its own peer
	}
	text = strings.ReplaceAll(text, HeaderSeparator, ",")
	if r.opts.Proxies != nil {
		text = r.opts.Proxies.Client(text)
	} else if list := strings.Split(text, ","); len(list) > 1 {
		if r.opts.Hops == 0 {
			r.warn("using the last address of a forwarded-for list; behind several proxies, set --trusted-proxies or --proxy-hops")
		}
		text = strings.TrimSpace(list[max(0, len(list)-max(1, r.opts.Hops))])
	}
	if a := policy.HostAddr(text); a.IsValid() {
		return a.String()
	}
	return strings.Clone(text)
}
