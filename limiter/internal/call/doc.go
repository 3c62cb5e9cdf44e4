// Package call describes what can be asked of the limiter: calls and their answers, their
// validation, and the frames in which a follower forwards them. It decides nothing.
//
// # Terms
//
//   - A [Call] is one request together with its answer. Its [Op] says what it asks, and the
//     operation table in ops.go describes each Op.
//   - A command is a call with the generic Op [Command]: a name and arguments go in, and a [Reply]
//     comes out. The table in command.go describes each. Administrative commands have a struct in
//     internal/request.
//   - A [Status] says how a call ended, and so whether it may have been charged. The packages that
//     decide return errors, and [SetError] turns those into statuses.
//   - An ID is an idempotency key: a call that repeats it is not charged again. A [Digest] tells a
//     repeat from another call under the same ID.
//   - An [Owner] stands for the user whose IDs and holds a call uses.
//   - A part is one limit of a call that charges several. An item is one set of attributes of a
//     policy check.
//   - The level of a call is the feature level that the cluster needs for it. The code also calls a
//     feature level an entry version.
//   - A frame is a batch of calls, or of their answers, on its way between two nodes.
//
// The encodings of arguments and answers are also stored, in holds and under IDs, so no byte of
// them may change. ../../FORMAT.md has the layouts.
//
// Package limiter exports these types as aliases, which makes their methods and exported fields
// public. What only the engine needs is therefore reached through functions, such as [MetaOf].
package call
