import type { Stored } from '../../ports/key-value/key-value-store.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { absent, versionFromNumber } from '../../ports/key-value/version.ts'
import type { Call } from '../core/call.ts'
import { Batches } from './batches.ts'
import type { Connections } from './connections.ts'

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
    return tx === undefined ? this.#batches.send(call, keys) : keys.map(await this.#find(call, keys, tx))
  }

  async #find(call: Call, keys: Keys, tx?: SqlTransaction): Promise<(key: Uint8Array) => Stored> {
    const text = `select key, value, version from ${this.#connections.schema}.entry where key = any($1) and ${this.#connections.schema}.leads()`
    const names = new Map(keys.map((key) => [nameOf(key), Buffer.from(key)]))
    const rows = await this.#connections.query(call, { text, values: [[...names.values()]] }, tx)
    const found = new Map(rows.map((row) => [nameOf(row.key as Buffer), row]))
    return (key) => {
      const row = found.get(nameOf(key))
      if (row === undefined) return { exists: false, value: undefined, version: absent }
      // Each reader has bytes of its own.
      const value = new Uint8Array(row.value as Buffer)
      return { exists: true, value, version: versionFromNumber(Number(row.version)) }
    }
  }
}

const nameOf = (key: Uint8Array): string =>
  Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
