package invariant

import (
	"fmt"
	"strings"
	"testing"
)

// sequential reads operations such as "commit a ok 1", one after the other.
func sequential(text string) (ops []Op) {
	for i, line := range strings.Split(text, ";") {
		o, in := Op{From: int64(2 * i), To: int64(2*i + 1)}, strings.NewReader(line)
		fmt.Fscan(in, &o.F, &o.Name, &o.Type)
		for n := int64(0); in.Len() > 0; o.Values = append(o.Values, n) {
			fmt.Fscan(in, &n)
		}
		ops = append(ops, o)
	}
	return ops
}

func TestCheckers(t *testing.T) {
	const full, sets = "reserve a ok 1 -1 0 0;reserve b ok 1 -1 0 1000;", "set 7 ok 1;set 8 ok 2;"
	const leased, left = "lease-peek k ok 1 10 10 0;lease ka ok 7 20000 5;", "lease-peek k ok 1 10 "
	const bought, rest = "balance 7 ok 0 0 0 0;grant 7/a ok 5 5 -1 1;", "balance 7 ok 1 5 "
	for history, want := range map[string]string{
		full + "reserve c ok 1 -1 0 1499":               "permits",
		full + "reserve c ok 1 -1 0 1500":               "",
		full + "renew a ok 1;reserve c ok 1 -1 0 1500":  "permits",
		full + "cancel a info;reserve c ok 1 -1 0 1001": "",
		full + "cancel a fail;reserve c ok 1 -1 0 1001": "permits",

		full + "commit a ok 1;commit a ok 0;spent a ok 1 9 8 5": "",
		full + "commit a ok 1;cancel a ok 1":                    "settle-once",
		full + "commit a info;commit a ok 1;spent a ok 1 9 7 5": "settle-once",
		full + "commit a ok 1;spent a ok 1 9 9 5":               "settle-once",
		full + "commit a ok 1;spent a ok 1 9 9 60000":           "",
		full + "cancel a ok 1;spent a ok 1 9 8 5":               "settle-once",

		sets + "check p ok 1 8 0 0 0 0 0 8 8":            "",
		sets + "check p ok 1 8 0 0 0 0 0 8 7":            "policy-versions",
		sets + "check p ok 1 7 0 0 0 0 0 7 7":            "policy-versions",
		sets + "set 9 info;check p ok 1 9 0 0 0 0 0 9 9": "",
		sets + "set 9 fail;check p ok 1 9 0 0 0 0 0 9 9": "policy-versions",
		sets + "set 9 ok 2":                              "policy-versions",

		"incr counter info;incr counter ok 2;read counter ok 2": "",
		"incr counter info;incr counter ok 1;read counter ok 2": "",
		"incr counter fail;incr counter ok 2":                   "counters",
		"incr counter ok 1;read counter ok 0":                   "counters",
		"incr transaction info;incr transaction ok 2 2 1":       "transactions",
		"incr script ok 1 1 1;incr script ok 1 1 1":             "scripts",

		leased + "lease kb ok 3 20000 5;" + left + "0 9":                       "",
		leased + "lease kb ok 4 20000 5;" + left + "0 9":                       "leases",
		leased + "lease kb info;" + left + "0 9":                               "",
		leased + "lease ka info;" + left + "0 9":                               "leases",
		leased + left + "10 9":                                                 "leases",
		leased + left + "10 60005":                                             "",
		leased + "lease ka ok 7 20000 6;" + left + "3 9":                       "leases",
		leased + "lease-clock ka ok 1 8;lease ka ok 7 19997 5;" + left + "3 9": "",
		leased + "lease-clock ka ok 1 8;lease ka ok 7 19998 5;" + left + "3 9": "leases",
		leased + "lease-return ka info;lease-return ka ok 1;" + left + "5 9":   "",
		leased + "lease-return ka info;lease-return ka ok 1;" + left + "7 9":   "leases",
		leased + "lease-return ka ok 1;lease ka ok 7 1 5;" + left + "5 9":      "leases",

		bought + "grant 7/a ok 5 5 -1 0;spend 7 ok 1;" + rest + "2 9": "",
		bought + "grant 7/a ok 5 5 -1 1;" + rest + "5 9":              "credits",
		bought + "grant 7/a ok 5 5 -1 1;" + rest + "5 2592000000":     "",
		bought + "grant 7/a info;" + rest + "10 9":                    "credits",
		bought + "spend 7 ok 1;spend 7 ok 1;" + rest + "0 9":          "credits",
		bought + "spend 7 info;" + rest + "2 9":                       "",
		bought + "spend 7 fail;" + rest + "2 9":                       "credits",

		"ban 7 ok;ban 8 info;events r ok 1 0 0 1 7;events r ok 2 0 0 2 8": "",
		"ban 7 ok;events r ok 1 1 0 1 0;events r ok 2 0 0 2 7":            "",
		"ban 7 ok;events r ok 1 0 0":                                      "events",
		"ban 7 fail;events r ok 1 0 0 1 7":                                "events",
		"exhaust 7 ok 1;exhaust 7 ok 0;events r ok 2 0 0 1 7 2 7":         "events",
		"grant 7/a info;grant 7/a ok 5 5 -1 0;events r ok 0 0 0":          "events",
		"events r ok 1 0 0 1 0;events r ok 1 0 0 1 0":                     "events",
		"events r ok 1 0 0 1 0;events r ok 0 0 3":                         "events",
		"ban 7 info;events r ok 1 0 0 1 7;events s ok 1 0 0 1 0":          "events",

		"once-incr k ok 1;once-multi k ok 8 2;once-changed k fail;once-unchanged k ok 9 3": "",
		"once-incr k ok 1;once-incr k ok 3":                                                "exactly-once",
		"once-incr k ok 1;once-multi k ok 7 1":                                             "exactly-once",
		"once-incr k ok 1;once-changed k ok 8 2":                                           "exactly-once",
		"once-first k ok 1;once-second k ok 0;once-free k ok 1":                            "",
		"once-first k ok 0":                                                                "exactly-once",
		"once-first k ok 1;once-second k ok 0;once-free k ok 0":                            "exactly-once",
		"once-early k ok 1;once-wait k ok 0 0;once-count k ok 0":                           "",
		"once-early k ok 1;once-wait k ok 1 1;once-count k ok 0":                           "exactly-once",
		"once-early k ok 1;once-wait k ok 0 0;once-count k ok 2":                           "exactly-once",
	} {
		got := ""
		for _, c := range Checkers {
			if len(c.Check(sequential(history)).Violations) > 0 {
				got += c.Name
			}
		}
		if got != want {
			t.Errorf("%s: reported by %q, want %q", history, got, want)
		}
	}
}
