import type { Stored } from '../../ports/key-value/key-value-store.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { Call } from '../core/call.ts'
import { Batches } from './batches.ts'
import type { Connections } from './connections.ts'
import { ENTRY_COLUMNS, storedRow } from './entry-row.ts'
import { serialized } from './serialized-transaction.ts'

/** One that waits for a slow server holds up no other for long. */
const CONCURRENCY = 4

type Keys = readonly Uint8Array[]

/** Reads of keys: each sees one moment, and all that are asked for at a time share a statement. */
export class Reads {
  readonly #connections: Connections
  readonly #batches: Batches<Keys, Stored[]>

  constructor(connections: Connections) {
    this.#connections = connections
    this.#batches = new Batches({
      concurrency: CONCURRENCY,
      sendBatch: async (call, requests) => {
        const find = await this.#find(call, requests.flat())
        return requests.map((keys) => keys.map(find))
      },
    })
  }

  async get(call: Call, keys: Keys, tx: SqlTransaction | undefined): Promise<Stored[]> {
    if (tx === undefined) return this.#batches.send(call, keys)
    return keys.map(await this.#find(call, keys, serialized(tx, call)))
  }

  async #find(call: Call, keys: Keys, tx?: SqlTransaction): Promise<(key: Uint8Array) => Stored> {
    const { schema } = this.#connections
    const text = `select ${ENTRY_COLUMNS} from ${schema}.entry where key = any($1::text::bytea[]) and ${schema}.leads()`
    // An array literal, because drivers disagree about how to send an array of buffers.
    const elements = [...new Set(keys.map(hexOf))].map((hex) => `"\\\\x${hex}"`)
    const rows = await this.#connections.query(call, { text, values: [`{${elements.join()}}`] }, tx)
    const found = new Map(rows.map((row) => [row.hexkey, row]))
    return (key) => {
      const row = found.get(hexOf(key))
      if (row === undefined) return { exists: false, value: undefined, version: absent }
      const { value, version } = storedRow(row)
      return { exists: true, value, version }
    }
  }
}

const hexOf = (key: Uint8Array): string => Buffer.from(key.buffer, key.byteOffset, key.length).toString('hex')
