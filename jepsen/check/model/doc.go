// Package model is a reference limiter for the checkers. Given a call and a state, [Decide] says
// what the answer must be and how the state must change. The package shares no code with the real
// limiter. It prefers certainty to speed, and runs the algorithms in unbounded integers. Times are
// in nanoseconds of cluster time.
//
// # Terms
//
//   - A record holds the [State] of a key under one algorithm and period, which together are its
//     [Identity] or kind. A [Limit] adds the numbers. Limits with one identity share a record.
//   - A bucket (CL.THROTTLE, gcra, token, leaky) refills continuously. Its debt is the time until it
//     is full again; see bucket.go.
//   - A counter (fixed, sliding, log) counts units in windows of time; see counter.go.
//   - A state expires when it can no longer affect an answer. Messages say that it "means nothing".
//   - To take is to charge a cost if the limit allows it. A negative cost is a refund. To peek is to
//     decide without charging.
//   - A part is one limit of a takeall, the call of RL.TAKEALL. All parts are charged, or none is.
//   - An [ID] is an idempotency key, under which a [Charge] is stored. A repeat is a later call that
//     gets the stored answer; see id.go.
//   - A lot is what a record still holds of one charge; see lots.go.
//   - The entry version is the format that the cluster had agreed on when it decided a call. It
//     selects the rules for refunds by ID, which matters during an upgrade.
package model
