import { compareBytes, text, utf8 } from '../../../foundation/bytes.ts'
import {
  INHERITED_TWO_PHASE_NAMES,
  LINKS,
  type LinkPause,
  OUTBOX_SEQUENCES,
  outboxPauseKey,
  pausedLink,
  TWO_PHASE_NAME,
} from '../../../ports/key-value/restore-markers.ts'
import { type Version, versionFromNumber } from '../../../ports/key-value/version.ts'
import type { Row } from '../../storage/table/table.ts'
import {
  INDEXED_KEY_AT,
  rowContent,
  rowVersion,
  space,
  userRowKey,
  userRowValue,
} from '../state-machine/row.ts'

export interface PausedLink {
  readonly keyspace: string
  readonly own: string
  readonly other: string
  /** The addresses of the replication link's remote cluster at the time of the backup. */
  readonly addresses: readonly string[]
}

/** The activities that stay paused in a restored cluster until an operator resumes them. */
export interface Paused {
  readonly links: readonly PausedLink[]
  readonly outbox: boolean
  readonly twoPhase: boolean
}

/**
 * Why a cluster is being created from a backup. With `copy`, the new cluster replaces its source. With `restore`, it
 * may be a recovery drill, during which the original cluster keeps running.
 */
export type Purpose = 'copy' | 'restore'

/**
 * The key prefixes of rows that are not restored. Service registrations are dropped, so that clients of the restored
 * cluster do not call service instances that belong to the original cluster. So are their records, which would show
 * those services as down.
 */
const DROPPED = ['+service\0', '+instance\0']
const PLUS = 0x2b
const outboxPauseRow = userRowKey(outboxPauseKey)

/**
 * Rewrites the rows of a backup so that the restored cluster cannot affect the external systems that the original uses:
 * linked clusters, Kafka, prepared transactions and service instances. The order of the rows is preserved.
 *
 * With the purpose `copy`, the new cluster replaces its source, so it takes over the outbox and the prepared
 * transactions. Its replication links are still paused, because the other clusters know only the addresses of the
 * source.
 */
export class Isolation {
  /**
   * The version given to rewritten rows. It is larger than every version in the backup, and smaller than every version
   * that the restored cluster assigns.
   */
  readonly #version: Version
  readonly #links: PausedLink[] = []
  #hasOutbox = false
  #hasTwoPhase = false
  readonly #purpose: Purpose

  constructor(restoredIndex: number, purpose: Purpose = 'restore') {
    this.#purpose = purpose
    this.#version = versionFromNumber(restoredIndex)
  }

  /** The activities that were paused in the restored cluster. The result is complete once `isolate` has ended. */
  get paused(): Paused {
    return { links: this.#links, outbox: this.#hasOutbox, twoPhase: this.#hasTwoPhase }
  }

  async *isolate(
    chunks: AsyncIterable<readonly Row[]> | Iterable<readonly Row[]>,
  ): AsyncIterable<readonly Row[]> {
    let isPastOutboxPause = false
    for await (const chunk of chunks) {
      const rows = chunk.flatMap((row) => this.#isolated(row) ?? [])
      const at = isPastOutboxPause ? -1 : rows.findIndex(({ key }) => compareBytes(key, outboxPauseRow) > 0)
      if (at === -1) {
        yield rows
        continue
      }
      // Insert the row that pauses the outbox relay here, to keep the rows in key order. `#hasOutbox` is already final,
      // because it is set from the topics' sequence rows, which sort earlier.
      isPastOutboxPause = true
      yield* [rows.slice(0, at), this.#outboxPause(), rows.slice(at)]
    }
    if (!isPastOutboxPause) yield this.#outboxPause()
  }

  #outboxPause(): Row[] {
    const value = userRowValue(this.#version, utf8('null'), undefined)
    return this.#hasOutbox ? [{ key: outboxPauseRow, value }] : []
  }

  #isolated(row: Row): Row | undefined {
    const [inSpace] = row.key
    const keyAt = inSpace === space.leaseKey || inSpace === space.expiry ? INDEXED_KEY_AT : 1
    if (row.key[keyAt] !== PLUS) return row
    const key = text(row.key.subarray(keyAt))
    if (inSpace === space.sequence && this.#purpose === 'restore')
      this.#hasOutbox ||= key.startsWith(OUTBOX_SEQUENCES)
    if (inSpace !== space.user && keyAt === 1) return row
    if (DROPPED.some((prefix) => key.startsWith(prefix))) return undefined
    if (inSpace !== space.user) return row
    if (key.startsWith(LINKS)) return this.#pausedLink(row)
    if (this.#purpose === 'copy') return row
    // Drop the outbox pause of an earlier restore. `#outboxPause` writes a new one under the same key.
    if (compareBytes(row.key, outboxPauseRow) === 0) return undefined
    this.#hasTwoPhase ||= key.startsWith(TWO_PHASE_NAME)
    return key === TWO_PHASE_NAME ? inheritedName(row) : row
  }

  #pausedLink(row: Row): Row {
    let link: PausedLink & { readonly paused?: LinkPause }
    try {
      link = pausedLink(JSON.parse(text(rowContent(row.value))), 'restore')
    } catch {
      // Keep a malformed replication link record unchanged. It need not be paused, because nodes only log such a record
      // and never run its link.
      return row
    }
    const { keyspace, own, other, paused } = link
    this.#links.push({ keyspace, own, other, addresses: paused?.addresses ?? [] })
    const value = utf8(JSON.stringify({ ...link, restoredVersion: this.#version }))
    return { key: row.key, value: userRowValue(this.#version, value, undefined) }
  }
}

/**
 * Converts the row with the original cluster's two-phase commit name into an entry of the list of inherited names. The
 * restored cluster will choose a name of its own. The new entry's key sorts before those from earlier restores, which
 * keeps the output rows in key order.
 */
function inheritedName({ value }: Row): Row {
  const order = String(Number.MAX_SAFE_INTEGER - rowVersion(value)).padStart(16, '0')
  return { key: userRowKey(utf8(INHERITED_TWO_PHASE_NAMES + order)), value }
}
