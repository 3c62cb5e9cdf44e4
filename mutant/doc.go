// Package mutant switches on known defects, so that the checkers of the fault lab can
// be checked: one that reports none of them sees nothing.
//
// A binary that is built with the tag `mutant` has the one defect that the environment
// variable LIMITD_MUTANT names, and none if it is empty. Without the tag [On] is the
// constant false, and the compiler leaves the defect out: no branch, no cost, and
// nothing that an environment could switch.
//
// A defect is a line, or as few as show it, where the rule stands that it breaks:
//
//	name                         what is wrong                                             breaks
//	ack-before-commit            answers go out before the entry is proposed               P2
//	nosync                       new entries are synced to disk every 32nd time only       P2
//	local-clock-in-apply         applying an entry reads this node's wall clock            P5: replicas differ in T
//	no-clamp-of-t                a leader stamps its wall clock; T goes back with it       P5
//	last-not-in-snapshot         a snapshot forgets the last batch that took effect        P1: the guard is blind, replicas differ
//	snapshot-without-last-entry  a snapshot says it holds one entry more than it does      P1, P2: that entry is lost
//	tat-rounded-to-ms            the theoretical arrival time is cut to milliseconds       P1, P6
//	ge-at-burst-edge             a charge that just fits is denied                         P6: a denial, and nothing to wait for
//	refund-twice                 units given back count twice                              P1
//	void-batch-applied           a batch decided on an old state takes effect; so that     P1
//	                             there are such, a leader does not wait for its barrier
//	indoubt-as-refused           who may have been charged is told that he was not         P7
//	denial-out-of-touch          a follower cut off goes on to deny from what it knew      P3
//	peek-on-read-lease           a leader answers peeks without the exclusive lease        P3
//	lease-not-outwaited          a new leader decides during the old one's exclusive lease P3
//	transfer-without-guard       leadership is handed to anyone, and a leader does not     P7
//	                             resume after a transfer that failed
//	takeall-partial              a denied call of several limits keeps the charges of the  P4
//	                             limits before the one that denied
//	id-not-kept                  what is charged under an ID is not remembered             P7: a repeated call is charged again
//	refund-id-twice              what was charged under an ID may be given back again      P1
//	hold-not-counted             one held unit of each limit is overlooked                 P1: too many permits
//	hold-settled-twice           a settled hold can be committed again                     P4
//	policy-versions-mixed        rules after the first use the previous version's limits   P4
//	incr-not-stored              INCR does not store a multiple of 4                       P2
//	watch-ignored                EXEC runs although a watched key has changed              P4
//	script-not-rolled-back       a script that fails keeps its writes                      P4
//	lease-not-paid               a lease grants its maximum, whatever was charged          P1
//	lease-extended               a repeated lease is valid for its whole ttl again         P1
//	credit-id-not-kept           the ID of a grant is not stored                           P1: a repeat grants again
//	credit-not-spent             a charge leaves its credits unspent                       P1
//	total-skips-flag             a flag rule adds nothing to its totals                    billing: Conservation
//	total-under-override         an override's own period gets a total too                 billing: One row
//	period-forgotten             a new billing period ignores the last total's             billing: Periods
//	paid-twice                   what credits paid under an override uses up the allowance billing: who paid
//	total-stops-when-full        a stored total cannot grow when memory is full            billing: Full memory
//	keep-not-extended            raising keep leaves the stored totals as they are         billing: Retention
//	check-refunded-twice         a check can be refunded again                             billing: refunds
//	bill-ignored                 totals follow the limits although the rule has bill       billing: One row
//	unbilled-period-forgotten    under bill, a reset forgets the other cycles' periods     billing: who paid
//	export-skips-first-day       an export leaves out periods that end as its range begins billing: Exports
//	event-not-stored             every fifth event is not stored                           P2
//	sync-denial-early            synchronous denials and reads are answered early          uncommitted state is shown
//	transfer-drops-round         a transfer drops the open round                           loss without a failure
//	stop-unannounced             a follower stops without telling the leader               loss without a failure
//	moved-members-unsought       members are sought only at their registered addresses     P7
//	superseded-node-serves       former members start after a recovery or restore          P1: two clusters serve
//	async-round-kept             every 16th entry is void, and the round above it is kept  the loss is no suffix
//	async-id-dropped             an early charge is committed without its ID               P7
//	async-without-lease          a leader answers early without the exclusive lease        the time bound
//	async-lag-unbounded          a leader answers early however old its uncommitted writes the time bound
//	async-amount-unbounded       any part of a limit may be uncommitted                    the amount bound
//	async-fails-at-bound         a call over the amount bound is answered -INDOUBT         a bound only delays
//	wait-does-not-wait           WAIT succeeds at once                                     WAIT
//	wait-hides-loss              WAIT succeeds although writes were lost                   WAIT
//	regional-share-unbounded     a non-voter admits beyond its share                       P9: share
//	regional-no-margin           a non-voter admits the last share of a limit              P9: margin
//	report-skips-counters        a report charges only the totals                          P9: excess
//	report-recorded-twice        a report that is sent again is recorded again             P9: totals
//	report-ignores-id            a report is charged although its ID was                   P9: totals
//	report-billed-on-arrival     a report counts in the period of its arrival              P9: totals
//	stop-drops-reports           SIGTERM does not wait for the reports                     P9: loss
//	wait-skips-reports           WAIT does not wait for the reports                        P9: loss
//	report-overtaken             a forwarded call does not wait for the reports            P9: order
//	regional-age-unbounded       a non-voter admits however old its reports                P9: freshness
//	cut-off-waits                a non-voter that is cut off waits for a leader            P9: cut-off
//	regional-any-rule            a non-voter admits under rules that need the leader       P9: at-leader
package mutant
