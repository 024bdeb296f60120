/**
 * The protocol versions that this build knows. Two sides that share none refuse each other by name.
 *
 * | version | what came with it |
 * | --- | --- |
 * | 1 | sessions, commits, snapshots |
 * | 2 | leases, times to live, watches, members |
 * | 3 | copies compared while they run, sessions that their clients end, commits that compare ranges, idempotency keys that a refused request does not use up |
 * | 4 | appends: values under the next numbers of a sequence; several keys read at one moment, and ranges read backwards |
 * | 5 | keyspaces whose copies need no leader: requests between the nodes that keep them, and reads at the level of the keyspace |
 * | 6 | keyspaces that are split over partitions: several groups, which a map in the first group names |
 * | 7 | keyspaces with a primary of their own |
 * | 8 | reads and writes in a session, causal reads, copies counted for one call, contexts of siblings; gossip; keyspaces split by a directory |
 * | 9 | a request that a node passes on names its user; leases in partitions, lists of one moment over partitions, beats for partitions that rest |
 * | 10 | claims; range requests that truncate values or need no further page |
 *
 * A cluster uses one of them: every node writes into the log only what that version knows, because a command that one node
 * applies and another does not know makes two different tables. The version is raised by an entry of the log, once every
 * member has said that it knows the next one (`cluster/node/membership/upgrade`). So the nodes of a cluster are updated one by one.
 *
 * A new kind of command, operation or entry needs a new version here, its row in `versionOf` (`command/command.ts`), and a new format of
 * the data directory (`cluster/storage/identity/identity.ts`).
 */
export const PROTOCOL_VERSION_MIN = 2
export const PROTOCOL_VERSION_MAX = 10
/** The first with partitions. Groups that came with them begin with it. */
export const PARTITIONS_VERSION = 6
/** The first with `requirements` in reads and writes, and with gossip. */
export const SESSIONS_VERSION = 8
/** The first in which a request that is passed on names its user. */
export const FORWARDED_CALLER_VERSION = 9
/** The first with leases in partitions, lists of one moment over partitions, and partitions that rest. */
export const SHARED_LEASES_VERSION = 9
/** The first with the claim command, and with `valueBytesMax` and `isLastPage` in range requests. */
export const CLAIMS_VERSION = 10
