// Package membership decides which nodes belong to the cluster: bootstrap, discovery, joins, votes, removals and
// recovery.
//
// # Membership
//
// A Raft ID is the node's name plus a random part that is created with its data directory. Both
// ends of a peer connection check it, along with the cluster's ID and its generation, which each
// recovery raises. A wiped node therefore cannot vote as its former self. A node with an empty log
// does not start Raft until it is known to be a member (bootstrap.go).
//
// A node joins as a non-voter, because an empty voter would already count towards the quorum. It
// stores whether it is to become a voter, so that any later leader can promote it and a demoted
// node stays demoted (intent.go). The leader makes one change at a time, and only if a
// quorum would remain reachable.
//
// Raft does not notify a removed follower. So a node asks its peers, and stops when one that it
// knows shows a newer committed configuration without it (removal.go).
//
// With Config.AutoJoin, which --peers sets, an empty node that finds a cluster asks the leader over
// the peer port to add it. If it has a member's name, the leader removes that member first, but
// only after finding the empty node at the member's address (auto.go).
//
// Changing a member's address needs a quorum, which is lacking after most members have moved. So a
// node that misses a member also looks for its Raft ID at the configured addresses, and uses the one
// where it answers. The member sees that in the node's status, and registers its new address. Raft's
// connections are pooled by member and address, and the handshake checks the member, so nodes can
// exchange addresses safely (peerview/addressbook.go).
//
// # Nodes that come and go
//
// With Config.Discover, an empty node joins the cluster that it finds under a name (discovery.go), and
// only cluster.Node.Init starts one (discovery_init.go).
//
// With Config.Voters, the leader moves votes between the members of a replicated pool, whose
// non-voters are called spares (pool.go). A node enters the pool before it is added, and
// each step follows from the present state alone, so a crash between two changes loses nothing. A
// stopping node says so in its status, and runs on until the leader has moved its vote
// (retire.go).
//
// # After a recovery or restore
//
// cluster.Recover works on a stopped node. cluster.Node.Recover has a running one restart for that (recover.go).
//
// Former members cannot write to a recovered cluster, because it has a later generation. But they
// could elect a leader of their own. So a starting node first asks the members' addresses, in a
// call that names no cluster (history.go).
//
// The node is superseded, and stops for good, if it finds a later generation or a cluster that was
// restored from its own. That does not apply if a peer from its own side has a leader, or has had
// one during the conflict. The node keeps asking until it hears of such a leader. After that it
// only reports the conflict, because the recovery may be the mistake.
//
// A node that was itself restored or recovered refuses its first start if it finds another such node
// of the same origin.
package membership
