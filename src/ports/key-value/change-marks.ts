import { concatBytes, equalBytes, utf8 } from '../../foundation/bytes.ts'
import { limits } from './limits.ts'

// The rows that secondary indexes store for a keyspace, and the rule by which an engine marks a "foreign write": a
// write that changes a row without updating its indexes (`Guarantees.changeTracking`). All of the rows are under
// `+index\0KEYSPACE\0`:
//
//     defs         The index definitions. While this row exists, the keyspace is tracked (foreign writes are marked).
//     entry\0…     The index entries.
//     row\0KEY     The entries of one row. A commit that writes it maintains the indexes itself.
//     dirty\0KEY   A change mark: the row was written by a commit that did not maintain the indexes.
//     dirty\0      A change mark for every row, written when a key is too long for its own mark.
//     synced       Private to an engine with `syncChangeMarks`, and meaningless in any other store.

/** The keyspace that holds the index rows of all other keyspaces. */
export const INDEX_KEYSPACE = '+index'

const indexStart = utf8(`${INDEX_KEYSPACE}\0`)
const definitionsPart = utf8('defs')
const entryPart = utf8('entry\0')
const rowPart = utf8('row\0')
const markPart = utf8('dirty\0')
const syncedPart = utf8('synced')
const separator = new Uint8Array(1)
/** The first byte (`+`) of the names of Dure's internal keyspaces, which never have secondary indexes. */
const RESERVED = 0x2b

/** The keys of one keyspace's index rows. Each `key` argument is a row's key without the `KEYSPACE\0` prefix. */
export class IndexKeys {
  /** `KEYSPACE\0`, the prefix of the keyspace's own rows. */
  readonly keyspacePrefix: Uint8Array
  /** `+index\0KEYSPACE\0`, the common prefix of all this keyspace's index rows. */
  readonly prefix: Uint8Array
  readonly definitions: Uint8Array
  readonly entryPrefix: Uint8Array
  readonly rowPrefix: Uint8Array
  /**
   * The key prefix of the change marks. Each mark requests the reindexing of one row, except that a mark whose key is
   * the bare prefix requests the reindexing of all rows.
   */
  readonly markPrefix: Uint8Array
  readonly synced: Uint8Array

  constructor(keyspace: string | Uint8Array) {
    this.keyspacePrefix = concatBytes([typeof keyspace === 'string' ? utf8(keyspace) : keyspace, separator])
    this.prefix = concatBytes([indexStart, this.keyspacePrefix])
    this.definitions = concatBytes([this.prefix, definitionsPart])
    this.entryPrefix = concatBytes([this.prefix, entryPart])
    this.rowPrefix = concatBytes([this.prefix, rowPart])
    this.markPrefix = concatBytes([this.prefix, markPart])
    this.synced = concatBytes([this.prefix, syncedPart])
  }

  row(key: Uint8Array): Uint8Array {
    return concatBytes([this.rowPrefix, key])
  }

  /**
   * Returns the key of the mark that says that this row must be reindexed. If that key would be too long, returns the
   * key of the mark for all rows.
   */
  mark(key: Uint8Array): Uint8Array {
    const fits = this.markPrefix.length + key.length <= limits.keyBytesMax
    return fits ? concatBytes([this.markPrefix, key]) : this.markPrefix
  }
}

/**
 * Returns the length of the keyspace name at the start of a store key, or 0 if the key cannot belong to a keyspace with
 * secondary indexes.
 */
export const trackableNameBytes = (key: Uint8Array): number =>
  key[0] === RESERVED ? 0 : Math.max(0, key.indexOf(0))

/** For a key under `+index\0KEYSPACE\0`, returns the keyspace's name. For any other key, returns undefined. */
export function indexedKeyspaceOf(key: Uint8Array): Uint8Array | undefined {
  for (let i = 0; i < indexStart.length; i++) if (key[i] !== indexStart[i]) return undefined
  const end = key.indexOf(0, indexStart.length)
  return end > indexStart.length ? key.subarray(indexStart.length, end) : undefined
}

function keyspaceOfPart(key: Uint8Array, part: Uint8Array): Uint8Array | undefined {
  if (key.at(-1) !== part.at(-1)) return undefined
  const name = indexedKeyspaceOf(key)
  return name && equalBytes(key.subarray(indexStart.length + name.length + 1), part) ? name : undefined
}

/**
 * For the key of a `defs` row, which holds a keyspace's index definitions, returns that keyspace's name. Otherwise
 * undefined.
 */
export const keyspaceTrackedBy = (key: Uint8Array): Uint8Array | undefined =>
  keyspaceOfPart(key, definitionsPart)

/**
 * Whether this is the key of a `synced` row, which records up to which revision an engine has looked for unindexed
 * writes. It is meaningless in another store, so it must not be restored or copied.
 */
export const isSyncedKey = (key: Uint8Array): boolean => keyspaceOfPart(key, syncedPart) !== undefined

/**
 * Returns the key of the mark that says that the row at this store key must be reindexed. `trackableNameBytes(key)`
 * must not be 0.
 */
export function markOf(key: Uint8Array): Uint8Array {
  const nameBytes = trackableNameBytes(key)
  return new IndexKeys(key.subarray(0, nameBytes)).mark(key.subarray(nameBytes + 1))
}

/**
 * Whether a commit that changes `key` also keeps its secondary indexes correct, by writing the key's index record
 * (`row\0KEY`) or its change mark. If not, the engine must write the change mark, so that the row gets reindexed.
 */
export function isAccountedFor(
  keys: IndexKeys,
  key: Uint8Array,
  operations: readonly { readonly key: Uint8Array }[],
): boolean {
  if (operations.length === 1) return false
  const rest = key.subarray(keys.keyspacePrefix.length)
  const [row, mark] = [keys.row(rest), keys.mark(rest)]
  return operations.some((other) => equalBytes(other.key, row) || equalBytes(other.key, mark))
}
