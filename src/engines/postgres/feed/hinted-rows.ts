import type { HintedRow } from '../../../ports/key-value/hinted-row.ts'
import type { Call } from '../../core/call.ts'
import { Batches } from '../batches.ts'
import type { Connections } from '../connections.ts'
import { hexOf } from '../entry-row.ts'

/** The arguments `versions` and `starts` of the SQL function `find_hinted`, as array literals. */
export const encodeHintedRows = (rows: readonly HintedRow[]): [versions: string, starts: string] => [
  `{${rows.map(({ version }) => version)}}`,
  `{${rows.map(({ key }) => `"\\\\x${hexOf(key)}"`)}}`,
]

/** Checks which rows of hints still exist. The checks of all queues share a statement. */
export class HintedRows {
  readonly #batches: Batches<readonly HintedRow[], HintedRow[]>

  constructor(connections: Connections) {
    const text = `select number from ${connections.schema}.find_hinted($1::text::bigint[], $2::text::bytea[])`
    this.#batches = new Batches({
      concurrency: 2,
      async sendBatch(call, requests) {
        const all = requests.flat()
        const found = await connections.query(call, { text, values: encodeHintedRows(all) })
        const waiting = new Set(found.map(({ number }) => all[Number(number) - 1]))
        return requests.map((rows) => rows.filter((row) => waiting.has(row)))
      },
    })
  }

  findWaiting(call: Call, rows: readonly HintedRow[]): Promise<HintedRow[]> {
    return this.#batches.send(call, rows)
  }
}
