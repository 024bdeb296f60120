import { isMainThread } from 'node:worker_threads'
import { assert } from '../../../../foundation/assert.ts'
import type { GroupId } from '../../../../foundation/ids.ts'
import { logIndex, term } from '../../../../foundation/ids.ts'
import type { Membership } from '../../../../protocols/raft/membership.ts'
import { NodeRandom } from '../../../../runtime/node/node-random.ts'
import { CHUNK_BYTES } from '../chunk-codec.ts'
import type { Table, TableStore } from '../table.ts'
import { type Database, openEnvironment } from './environment.ts'
import { metaKey } from './key.ts'
import { LmdbTable } from './lmdb-table.ts'
import { decodeMeta, type TableMeta } from './table-meta.ts'
import { WarmTables } from './warm-tables.ts'
import { Writer } from './writer.ts'

export interface LmdbTablesOptions {
  /** The tables' directory. It is created durably if it is missing. */
  readonly directory: string
  /** Called on a failed write or sync, which is fatal. */
  readonly abort: (reason: Error) => void
  readonly chunkBytes?: number
  /** Maximum number of open views and snapshots per table (default 256). */
  readonly viewsMax?: number
}

const VIEWS_MAX = 256

/**
 * Opens the tables of a node, all in one LMDB environment.
 *
 * ```ts
 * openLmdbTables({ directory: '/var/lib/dure/1/tables', abort }, (error, tables) => {
 *   if (tables === undefined) return refuse(error)
 *   const table = tables.open(group, membership)
 * })
 * ```
 *
 * Fails with `data-directory` if a newer version wrote them, with `corrupt` if LMDB finds them damaged, and with `disk`
 * on an I/O error.
 */
export function openLmdbTables(
  options: LmdbTablesOptions,
  done: (error: Error | undefined, tables: TableStore | undefined) => void,
): void {
  setImmediate(() => {
    let database: Database
    try {
      database = openEnvironment(options.directory)
    } catch (error) {
      return done(error as Error, undefined)
    }
    const writer = new Writer(options.directory, options.abort)
    const opened = (): void => done(undefined, new LmdbTableStore(database, writer, options))
    // A worker thread can be terminated without an `exit` event, so the exit gate cannot protect its writer. Finish
    // loading native code before the caller learns that the tables are open.
    if (isMainThread) opened()
    else writer.whenStarted(opened)
  })
}

class LmdbTableStore implements TableStore {
  readonly #database: Database
  readonly #options: LmdbTablesOptions
  readonly #writer: Writer
  readonly #tables = new Map<GroupId, LmdbTable>()
  readonly #warm = new WarmTables()
  readonly #hashSeed = new NodeRandom().integer(0, 0xffff_ffff)

  constructor(database: Database, writer: Writer, options: LmdbTablesOptions) {
    this.#database = database
    this.#options = options
    this.#writer = writer
  }

  open(group: GroupId, initial: Membership): Table {
    assert(!this.#tables.has(group), 'the table of a group is opened once')
    const { abort, chunkBytes = CHUNK_BYTES, viewsMax = VIEWS_MAX } = this.#options
    const table = new LmdbTable(group, this.#readMeta(group, initial), {
      database: this.#database,
      directory: this.#options.directory,
      writer: this.#writer,
      warm: this.#warm,
      abort,
      chunkBytes,
      viewsMax,
      hashSeed: this.#hashSeed,
    })
    this.#tables.set(group, table)
    return table
  }

  close(done: () => void): void {
    let open = this.#tables.size
    const finish = (): void => {
      this.#writer.close(() => void this.#database.close().then(done))
    }
    if (open === 0) return finish()
    for (const table of this.#tables.values()) table.close(() => --open === 0 && finish())
  }

  #readMeta(group: GroupId, initial: Membership): TableMeta {
    const found = this.#database.get(metaKey(group))
    if (found !== undefined) return decodeMeta(found)
    const position = { index: logIndex(0), term: term(0), membership: initial }
    return { position, generation: 1, nextGeneration: 2, garbage: [] }
  }
}
