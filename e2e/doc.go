// Package e2e holds the suites that test the built binary from outside, with real processes and
// real clients. Each folder is a package, and the harness that they share is [limitd/e2e/framework].
//
//	Folder      Build tag    Tests
//	smoke       none         a node starts, and keeps its count through a kill
//	            e2e          it answers at once
//	manual      none         the manual's links and tables
//	            e2e          the manual's commands and code
//	failover    e2e          kills, pauses, restarts and upgrades under load
//	membership  e2e          creating, growing, shrinking and recovering a cluster
//	storage     e2e          backups in files and S3, damaged files and failing disks
//	frontend    e2e          the command line, the protocols and the console
//	sdk         sdk          each SDK, with the scenarios of sdk/README.md
//	compat      compat       every release, built from Git history
//	deploy      deploy       packages, the deployment guide, the Helm chart's output and alerts
//	gateways    deploy       Envoy and the forward-auth gateways
//	libraries   libraries    unmodified rate-limit libraries
//	llm         streams      the LLM examples, with hang-ups and an outage
//	            completions  completions through LiteLLM and Envoy, and their bills
//	churn       churn        random membership changes while nodes are killed
//	fleet       fleet        thousands of TLS clients, and proxies that see two clusters
//	sick        sick         Flask and Express, while nodes are slow or have no quorum
//	mirror      e2e          a switch from Redis and back
//	            mirror       the same with Flask and Express, kills and a sick cluster
//	shards      e2e          one split, under go-redis
//	            shards       six cluster clients while one shard grows to four, and faults in a split
//	arm         qemu         an arm64 node in a cluster with two others
//	kubernetes  kubernetes   the Helm chart on Kubernetes, with a harness of its own
//
// The folder clients is a program that runs real Redis clients, and jvm has the Java drivers.
//
// Further tags extend a suite:
//
//	slow       with e2e: the longest tests, such as the tour of the console and the crash points
//	           with sdk: the SDKs in outages
//	bolt       with e2e: the bolt log store
//	reference  with deploy: envoyproxy/ratelimit with limitd as its Redis
//
// With -race, the nodes are built with the race detector too, and the main tests of failover and
// manual run without the tag e2e. With -short, a test makes fewer calls and rounds.
//
// Most tests wait rather than work, so give -parallel two or three times the number of cores. A few
// measure time or load the machine, and so do not call t.Parallel. When you name several packages,
// pass -p 1 so that those tests run alone.
package e2e
