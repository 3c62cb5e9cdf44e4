//go:build compat

package compat

import (
	"fmt"
	"time"

	"limitd/e2e/framework"
)

// regionalDistance is the round trip to the regional node. Its replica is stale for half of that.
const regionalDistance = "100ms"

// writeReports has a regional node admit a call within the limit and one past it, and waits until the
// leader has recorded their reports. The function that it returns checks the charges and refunds some.
func writeReports(leader, far framework.Client, prefix string) (check func(framework.Client)) {
	leader.T.Helper()
	// The node leaves a call to the leader until it has the policy and a read lease.
	within := untilAdmittedLocally(far, prefix+"within", func(string) {})
	// The leader's charges use up the allowance and the credits before the node hears of them.
	past := untilAdmittedLocally(far, prefix+"past", func(customer string) {
		runScriptFor(leader, customer, `
			RL.CREDIT ADD edge quota customer=@ UNITS 50 ID @ -> *granted 1
			RL.CHECK edge customer=@ COST 100 ID @-allowance -> [1 150 50 *
			RL.CHECK edge customer=@ COST 50 ID @-credits -> [1 150 0 *`)
	})
	framework.Eventually(far.T, 20*time.Second, "the reports are confirmed", func() bool {
		return far.InfoFields()["regional_unconfirmed_units"] == "0"
	})

	return func(r framework.Client) {
		r.T.Helper()
		runScriptFor(r, within, `
			RL.CHECK edge customer=@ COST 20 ID @ -> [1 *
			RL.USAGE edge customer=@ PERIOD 2031-04-20 -> * used 20 *
			RL.CHECK edge customer=@ COST 20 ID @ REFUND -> [refunded 1 units 20
			RL.CHECK edge customer=@ COST 20 ID @ REFUND -> [refunded 0 *
			RL.CHECK edge customer=@ PEEK -> [1 100 100 *`)
		// The refunded credits pay for the report's excess.
		runScriptFor(r, past, `
			RL.USAGE edge customer=@ PERIOD 2031-04-20 -> * used 170 held 0 credits 0 credits_used 50 *
			RL.CHECK edge customer=@ COST 50 ID @-credits REFUND -> [refunded 1 units 50
			RL.USAGE edge customer=@ PERIOD 2031-04-20 -> * used 120 held 0 credits 0 credits_used 20 *
			RL.CHECK edge customer=@ PEEK -> [1 150 30 *`)
	}
}

// untilAdmittedLocally asks a regional node for 20 units of one new customer after the other, and
// returns the first whom it admits from its replica. The call's ID is the customer's name.
func untilAdmittedLocally(far framework.Client, name string, prepare func(customer string)) (customer string) {
	far.T.Helper()
	serial := 0
	framework.Eventually(far.T, time.Minute, "a regional admission of "+name, func() bool {
		serial++
		customer = fmt.Sprint(name, serial)
		before := framework.InfoInt(far.T, far.InfoFields(), "regional_admitted")
		prepare(customer)
		runScriptFor(far, customer, "RL.CHECK edge customer=@ COST 20 ID @ IDTTL 20m -> [")
		return framework.InfoInt(far.T, far.InfoFields(), "regional_admitted") > before
	})
	return customer
}
