import { text, textAfter, utf8 } from '../../foundation/bytes.ts'

/** A request to a cluster about removing the data of a keyspace. */
export interface KeyspaceRemovalRequest {
  readonly keyspace: string
  /**
   * `check` only returns the status. `delete` starts deleting a keyspace that has its own replication settings. `clear`
   * starts emptying a leaderless keyspace. Once a removal has started, the nodes finish it in the background.
   */
  readonly action: 'check' | 'clear' | 'delete'
  /**
   * For `clear` and `delete`: the expected version of the keyspace's settings row. If the row has another version, the
   * removal does not start.
   */
  readonly version?: number
}

/** The response to a `KeyspaceRemovalRequest`. */
export interface KeyspaceRemovalStatus {
  /** Whether this request started a removal. */
  readonly isStarted: boolean
  /** Whether the keyspace is replicated to another cluster. */
  readonly isLinked: boolean
  /** The IDs of the cluster members that did not respond. A removal starts only if all members respond. */
  readonly unreachable: readonly number[]
}

/** The row that exists while the nodes remove a keyspace's data. See `cluster/node/replication/removal/DESIGN.md`. */
export interface RemovalRecord {
  readonly action: 'clear' | 'delete'
  readonly copy: 'quorum' | 'primary' | 'consensus'
  /**
   * The stage of the removal. In `closing`, the nodes wait for the keyspace's requests in flight to end. In `erasing`,
   * each node removes its data.
   */
  readonly stage: 'closing' | 'erasing'
  /** The Raft groups that stored the keyspace, and whose data must be removed. Used only in the stage `erasing`. */
  readonly groups: readonly number[]
}

/**
 * The key prefix of the removal records. They are stored among the keyspace settings, which every user may read and
 * only administrators may write.
 */
const SPACE = '+keyspace\0+removal\0'

export const removalKey = (keyspace: string): Uint8Array => utf8(SPACE + keyspace)

/** Returns the keyspace name in the key of a removal record, or undefined for any other key. */
export const keyspaceOfRemoval = (key: Uint8Array): string | undefined => textAfter(SPACE, key)

export const encodeRemoval = (record: RemovalRecord): Uint8Array => utf8(JSON.stringify(record))

/** Returns undefined if the bytes are not a removal record. */
export function decodeRemoval(bytes: Uint8Array): RemovalRecord | undefined {
  try {
    const found = JSON.parse(text(bytes)) as RemovalRecord
    return ['closing', 'erasing'].includes(found.stage) && found.groups.every(Number.isInteger)
      ? found
      : undefined
  } catch {
    // Treat a malformed row as absent. An administrator can write arbitrary bytes to this key, and that must not crash
    // the nodes.
    return undefined
  }
}

/** Explains why a keyspace cannot be used while its removal record exists. */
export const describeRemoval = (keyspace: string, { action }: RemovalRecord): string =>
  `the keyspace ${keyspace} is being ${action === 'clear' ? 'cleared' : 'deleted'}, which ends when every member has removed its data: retry in a few seconds, or run dure keyspace ${action} ${keyspace} to see which members are missing`

export const listNodes = (nodes: readonly number[]): string =>
  nodes.length === 1 ? `node ${nodes[0]} does not respond` : `nodes ${nodes.join(', ')} do not respond`
