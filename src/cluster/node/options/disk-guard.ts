import { textAfter } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { namedList } from '../../../foundation/text/counted.ts'
import { BLOB_KEYSPACE_PREFIX, isChunkKey } from '../../../ports/key-value/blob-keys.ts'
import { decodeIntent, keyOfIntent } from '../../../protocols/partitions/intent.ts'
import type { Clock } from '../../../runtime/clock.ts'
import type { DiskSpace, Table } from '../../storage/table/table.ts'
import type { CommandOperation } from '../../wire/command/command.ts'

/** The space that new data leaves for the log, for a flush, and for the pages that deletes rewrite. */
const RESERVE_BYTES_MAX = 128 << 20
/** Blobs are refused earlier, so that one upload does not stop all other writes. */
export const BLOB_RESERVE_MIB = 256
const MEASURE_INTERVAL_MS = 100

/** A small disk reserves a quarter of its size instead. */
export const isNearlyFull = ({ freeBytes, sizeBytes }: DiskSpace): boolean =>
  freeBytes < Math.min(RESERVE_BYTES_MAX, sizeBytes / 4)

interface DiskGuardDependencies {
  readonly clock: Clock
  readonly self: NodeId
  /** The tables of this node's groups, which share one disk. */
  readonly tables: () => readonly Table[]
  /** What a peer last reported. Undefined if it does not respond. */
  readonly isPeerFull: (node: NodeId) => boolean | undefined
}

/** Refuses new data before a disk is full, because a node stops when a write to its disk fails. */
export class DiskGuard {
  readonly #dependencies: DiskGuardDependencies
  #space: DiskSpace | undefined
  #measuredAtMs = Number.NEGATIVE_INFINITY

  constructor(dependencies: DiskGuardDependencies) {
    this.#dependencies = dependencies
  }

  /** The space that remains after the next flush. Undefined if the disk does not report its size. */
  get space(): DiskSpace | undefined {
    const nowMs = this.#dependencies.clock.monotonicMs()
    if (nowMs - this.#measuredAtMs < MEASURE_INTERVAL_MS) return this.#space
    this.#measuredAtMs = nowMs
    const tables = this.#dependencies.tables()
    const disk = tables[0]?.diskSpace?.()
    const unflushedBytes = tables.reduce((sum, table) => sum + table.unflushedBytes, 0)
    this.#space = disk && { ...disk, freeBytes: Math.max(0, disk.freeBytes - unflushedBytes) }
    return this.#space
  }

  get isFull(): boolean {
    const { space } = this
    return space !== undefined && isNearlyFull(space)
  }

  /**
   * The error for new data on these replicas, if full disks leave fewer than `needed` that can store it. Full disks in
   * a minority refuse nothing, like any other failure of a minority.
   */
  refusal(replicas: readonly NodeId[], needed: number): DureError | undefined {
    const { self, isPeerFull } = this.#dependencies
    const isFull = (node: NodeId) => (node === self ? this.isFull : isPeerFull(node))
    if (!replicas.some(isFull) || replicas.filter((node) => isFull(node) === false).length >= needed)
      return undefined
    const full = replicas.filter(isFull).toSorted((a, b) => a - b)
    return new DureError(
      'disk',
      `the disk is nearly full on ${namedList('node', full)}, so new data is refused: delete data, or add space`,
    )
  }

  /** Throws if the operations write chunks of a blob, for which this node has no room. */
  checkBlobs(operations: () => readonly CommandOperation[]): void {
    const { freeBytes = Number.POSITIVE_INFINITY } = this.space ?? {}
    if (freeBytes >= BLOB_RESERVE_MIB << 20) return
    if (operations().some(({ kind, key }) => kind !== 'delete' && isChunkKey(key)))
      throw new DureError(
        'disk',
        `the disk is nearly full, and blobs must leave ${BLOB_RESERVE_MIB} MiB free: delete blobs, or add space`,
      )
  }
}

/**
 * The internal rows that are created for a new job, saga run, event or index entry. Working one off deletes a row, and
 * writes others. A queue's settings and the journal of a run are left out, because existing work needs them to finish.
 */
const NEW_WORK =
  /^(queue\0[^\0]+\0(job|run|group|next|debounce)\0|saga\0[^\0]+\0log\0[^\0]+\0$|(topic|stream|index)\0)/

/**
 * Whether a commit adds data of the application. The rows that coordinate the cluster and its clients do not count,
 * because space is freed through them: by workers, by transactions that delete, and by new members.
 */
export function addsData(operations: readonly CommandOperation[]): boolean {
  const deletes = operations.filter(({ kind }) => kind === 'delete')
  // This finishes a transaction whose intents were admitted.
  if (deletes.some(({ key }) => keyOfIntent(key) !== undefined)) return false
  const isData = (key: Uint8Array): boolean => {
    if (textAfter(BLOB_KEYSPACE_PREFIX, key) !== undefined) return isChunkKey(key)
    const name = textAfter('+', key)
    return name === undefined || name.startsWith('cache\0') || (deletes.length === 0 && NEW_WORK.test(name))
  }
  return operations.some((operation) => {
    if (operation.kind === 'delete' || operation.lease !== undefined) return false
    const locked = keyOfIntent(operation.key)
    if (locked === undefined) return isData(operation.key)
    return isData(locked) && holdsValue(operation.key, operation.value)
  })
}

function holdsValue(row: Uint8Array, intent: Uint8Array): boolean {
  try {
    return decodeIntent(row, intent).value.length > 0
  } catch {
    // Any client can write this row, and a malformed one takes space like other data.
    return true
  }
}
