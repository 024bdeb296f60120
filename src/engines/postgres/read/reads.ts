import { concatBytes } from '../../../foundation/bytes.ts'
import type { Stored } from '../../../ports/key-value/key-value-store.ts'
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { Call } from '../../core/call.ts'
import { Batches } from '../batches.ts'
import type { Connections } from '../connections.ts'
import { ENTRY_COLUMNS, hexOf, storedRow } from '../entry-row.ts'
import { removeOverdueRows } from '../overdue-rows.ts'
import { serialized } from '../write/serialized-transaction.ts'
import type { Writes } from '../write/writes.ts'

/**
 * The maximum number of read statements in flight. It is above one so that a slow statement does not delay all reads.
 */
const CONCURRENCY = 4

type Keys = readonly Uint8Array[]

interface Found {
  readonly stored: Stored[]
  /**
   * Whether one of the keys has a staged write: a write that an application's SQL transaction has committed but Dure
   * has not applied yet. If so, `stored` is out of date.
   */
  readonly isStaged: boolean
}

/** Reads keys. Each read sees one snapshot, and concurrent reads share a statement. */
export class Reads {
  readonly #connections: Connections
  readonly #writes: Writes
  readonly #batches: Batches<Keys, Found>

  constructor(connections: Connections, writes: Writes) {
    this.#connections = connections
    this.#writes = writes
    this.#batches = new Batches({
      concurrency: CONCURRENCY,
      sendBatch: async (call, requests) => requests.map(await this.#find(call, requests.flat())),
    })
  }

  /**
   * Reads keys. With `isStrong`, it first applies any writes to them that applications' SQL transactions have committed
   * and that are still waiting in the table `staged`.
   */
  async get(call: Call, keys: Keys, isStrong: boolean): Promise<Stored[]> {
    if (isStrong && this.#writes.hasOverdueRows) {
      const sources = { connections: this.#connections, writes: this.#writes }
      const ranges = keys.map((from) => ({ from, to: concatBytes([from, Uint8Array.of(0)]) }))
      await removeOverdueRows(sources, call, ranges)
    }
    const { stored, isStaged } = await this.#batches.send(call, keys)
    if (!isStaged || !isStrong) return stored
    await this.#writes.drain(call)
    return (await this.#batches.send(call, keys)).stored
  }

  /**
   * Reads keys inside the application's transaction, ignoring the writes that still wait in the table `staged`. That is
   * safe because the later commit applies those writes first, and then checks that the versions read here are
   * unchanged.
   */
  async getWithin(call: Call, keys: Keys, tx: SqlTransaction): Promise<Stored[]> {
    return (await this.#find(call, keys, serialized(tx, call)))(keys).stored
  }

  async #find(call: Call, keys: Keys, tx?: SqlTransaction): Promise<(keys: Keys) => Found> {
    const { schema } = this.#connections
    const staging = ` union all select encode(key, 'hex'), null, null from ${schema}.staged_keys($1::text::bytea[]) as key`
    const text = (isThisStore: string): string =>
      tx === undefined
        ? `select ${ENTRY_COLUMNS} from ${schema}.read_keys($1::text::bytea[]) where ${isThisStore}${staging}`
        : `select ${ENTRY_COLUMNS} from ${schema}.entry where key = any($1::text::bytea[]) and ${isThisStore}`
    // Send the keys as one array literal in text form, because drivers disagree about how to send an array of buffers.
    const elements = [...new Set(keys.map(hexOf))].map((hex) => `"\\\\x${hex}"`)
    const rows = await this.#connections.query(call, { text, values: [`{${elements.join()}}`] }, tx)
    const found = new Map(rows.filter(({ version }) => version !== null).map((row) => [row.hexkey, row]))
    const staged = new Set(rows.filter(({ version }) => version === null).map(({ hexkey }) => hexkey))
    const storedOf = (key: Uint8Array): Stored => {
      const row = found.get(hexOf(key))
      if (row === undefined) return { exists: false, value: undefined, version: absent }
      const { value, version } = storedRow(row)
      return { exists: true, value, version }
    }
    return (own) => ({
      stored: own.map(storedOf),
      isStaged: staged.size > 0 && own.some((key) => staged.has(hexOf(key))),
    })
  }
}
