/**
 * The protocol versions. Peers whose ranges have no version in common refuse the connection. Each release accepts the
 * version of the release before it, so nodes are upgraded one at a time.
 *
 * | version | what came with it |
 * | --- | --- |
 * | 1 | sessions, commits, snapshots |
 * | 2 | leases, times to live, watches, members |
 * | 3 | online replica comparison, sessions that their clients end, commits that compare ranges, idempotency keys that a refused request does not use up |
 * | 4 | appends: values under the next numbers of a sequence; multi-key snapshot reads; reverse range reads |
 * | 5 | leaderless keyspaces: requests between their replicas, and reads at the level of the keyspace |
 * | 6 | keyspaces that are split over partitions: several groups, which a map in the system group names |
 * | 7 | primary-replica keyspaces |
 * | 8 | reads and writes in a session, causal reads, per-call quorum sizes, contexts of siblings; gossip; keyspaces split by a directory |
 * | 9 | forwarded requests name their user; leases in partitions, snapshot scans across partitions, coalesced heartbeats for quiescent partitions |
 * | 10 | claims; range requests that truncate values or need no further page |
 * | 11 | change marks for keyspaces with secondary indexes; deleting keyspaces that were created with settings |
 * | 12 | self-healing: the record of dead members and zones; routing tables, probes and `get-each` requests; TTLs in leaderless keyspaces and in range responses |
 * | 13 | range requests that count or search rows; writes to linked keyspaces are stamped in their commit |
 * | 14 | the format of the store: the commands that found a cluster and set its format; a client's greeting names its format; the directory ids of joining members |
 *
 * A cluster uses one version at a time, and nodes log only the commands of that version: a command that one
 * node applies and another does not know would make their tables diverge. A log entry raises the version once
 * every member has reported support for it (`cluster/node/group/members/protocol-upgrade.ts`). A new cluster starts at the highest version.
 *
 * A new kind of command, operation or entry needs a new version here, its row in `versionOf` (`command/command.ts`), and a new format of
 * the data directory (`cluster/storage/identity/identity.ts`).
 */
export const PROTOCOL_VERSION_MIN = 13
export const PROTOCOL_VERSION_MAX = 14
/** The version of a state machine that has no version row. Stored logs are replayed from it, so it never changes. */
export const UNRECORDED_VERSION = 2
/** The first version with partitions. Partition groups start at this version. */
export const PARTITIONS_VERSION = 6
/** The first version with leases in partitions, snapshot scans across partitions, and quiescent partitions. */
export const SHARED_LEASES_VERSION = 9
/** The first version with the claim command, and with `valueBytesMax` and `isLastPage` in range requests. */
export const CLAIMS_VERSION = 10
/**
 * The first protocol version with change tracking: if a commit writes a row without updating its secondary indexes, the
 * state machine flags the row for reindexing.
 */
export const CHANGE_TRACKING_VERSION = 11
/** The first protocol version that rebuilds the replicas of dead members, and spreads replicas over zones. */
export const SELF_HEALING_VERSION = 12
/** The first protocol version with TTLs in leaderless keyspaces, and with `withExpiry` in range requests. */
export const EXPIRY_VERSION = 12
/** The first protocol version in which the state machine stamps the writes of linked keyspaces. */
export const LINK_STAMPS_VERSION = 13
/** The first protocol version in which a cluster stores and enforces the format of its rows. */
export const STORE_FORMAT_VERSION = 14
/** The first protocol version in which the member records hold the directory ids of nodes that have joined. */
export const DIRECTORY_IDS_VERSION = 14
