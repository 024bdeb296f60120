/**
 * An encoded command:
 *
 * | offset | what |
 * | --- | --- |
 * | 0 | format, 1 |
 * | 1 | kind: see below |
 * | 2 | log time, 6 bytes, lowest first |
 * | 8 | of a commit: session, sequence, low water, idempotency key, comparisons, operations |
 * |   | of a commit with ranges: the same, then the ranges, each with its bounds, the number of its rows and the newest version |
 * |   | of a grant: session, sequence, low water, time to live |
 * |   | of a keep-alive: the ids of leases; of an end: the id of the lease |
 * |   | of a raise: the protocol version; of a comparison: the key of the row to begin with, bytes |
 * |   | of the end of a session: its id |
 * |   | of a wall clock: its time |
 * |   | of a founding: the protocol version, the store's format; of a new format: its number, whether the migration is unfinished |
 * |   | of a claim: session, sequence, low water, comparisons, label, skip marker, selections |
 *
 * An operation consists of its kind, its key, the count of numbers (appends only), the value (puts and
 * appends), and its TTL or lease if it has one.
 *
 * Kind numbers are stored in logs on disk. A number is never reassigned, and a change of fields requires a
 * new number. A node that finds an unknown number stops (`unknown-command-error.ts`), because skipping a
 * command that other nodes apply would make it diverge. That should not happen: a new number comes with a
 * new protocol version (`../protocol-version.ts`), which a cluster uses only once all members support it,
 * and with a new format of the data directory (`identity.ts`).
 *
 * Malformed bytes of a known kind are handled differently. Leaders validate commands before proposing them,
 * so no log should contain any. If one does, every version returns `invalid` and changes nothing.
 */
export const COMMAND_FORMAT = 1

export const OPEN_SESSION = 1
export const COMMIT = 2
export const GRANT_LEASE = 3
export const KEEP_LEASES = 4
export const END_LEASE = 5
export const ADVANCE_TIME = 6
export const RAISE_PROTOCOL = 7
export const COMPARE_REPLICAS = 8
export const END_SESSION = 9
export const COMMIT_WITH_RANGES = 10
export const CLAIM = 11
export const SET_WALL_CLOCK = 12
export const FOUND_CLUSTER = 13
export const SET_FORMAT = 14

export const LOG_TIME_OFFSET = 2
export const LOG_TIME_BYTES = 6

export const PUT = 1
export const DELETE = 2
export const PUT_WITH_TTL = 3
export const PUT_WITH_LEASE = 4
export const APPEND = 5
export const APPEND_WITH_TTL = 6
export const APPEND_WITH_LEASE = 7

/** Maximum number of leases that one `keep-leases` command may renew. */
export const KEEP_LEASES_MAX = 10_000
