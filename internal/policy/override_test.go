package policy

import "testing"

func TestAnotherPrefixLiftsOverridesOfIPv6(t *testing.T) {
	typed := func(kind string) *Policy {
		return compile(t, `policy.p = {attributes = {ip = %q}, rule = [{name = "r", by = "ip", limits = "1/1s"}]}`, kind).Policies["p"]
	}
	before, same, wider := typed("ip"), typed("ip/64"), typed("ip/56")
	if before.Rekeyed(same) || before.Lifts(same, "r", "ip=2001:db8::/64") {
		t.Error("ip/64 differs from ip")
	}
	if !before.Rekeyed(wider) || !before.Lifts(wider, "r", "ip=2001:db8::/64") || before.Lifts(wider, "r", "ip=192.0.2.1") {
		t.Error("ip/56 must lift the overrides of IPv6 addresses, and no others")
	}
}
