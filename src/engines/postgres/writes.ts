import { randomUUID } from 'node:crypto'
import { DureError } from '../../foundation/errors.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import type { Call } from '../core/call.ts'
import { Batches } from './batches.ts'
import type { Connections } from './connections.ts'

/** What the function of the schema answers for a request. */
export interface CommitResponse {
  readonly committed?: boolean
  readonly version?: number
  readonly existed?: readonly boolean[]
  readonly numbers?: readonly number[]
  readonly found?: readonly number[]
  readonly error?: 'lease' | 'reused'
  readonly lease?: number
}

/**
 * Sends commits to the server, many at a time: one transaction, and one wait for its disk, has all that came while the one before was under way. A batch without an answer
 * is sent again under the same number, and the server tells what became of it.
 */
export class Writes {
  readonly #connections: Connections
  readonly #client = randomUUID()
  readonly #batches: Batches<string, CommitResponse>
  #batch = 0

  constructor(connections: Connections) {
    this.#connections = connections
    this.#batches = new Batches({
      // The server knows a client's last batch, and no other.
      concurrency: 1,
      hasEffect: true,
      bytesOf: ({ length }) => length,
      sendBatch: async (call, texts) => {
        const text = `select ${connections.schema}.commit($1, $2, $3) as answers`
        const values = [this.#client, ++this.#batch, `[${texts.join(',')}]`]
        const [row] = await connections.query(call, { text, values, hasEffect: true })
        return row!.answers as readonly CommitResponse[]
      },
    })
  }

  send(call: Call, text: string): Promise<CommitResponse> {
    return this.#batches.send(call, text)
  }

  /** In a transaction of the caller, which decides whether it comes true. */
  async sendWithin(call: Call, text: string, tx: SqlTransaction): Promise<CommitResponse> {
    const query = `select ${this.#connections.schema}.commit(null, 0, $1::text::jsonb)::text as answers`
    const [row] = await this.#connections.query(
      call,
      { text: query, values: [`[${text}]`], hasEffect: true },
      tx,
    )
    return (JSON.parse(row!.answers as string) as readonly CommitResponse[])[0]!
  }

  /** Ends what is due, and nothing else. */
  async expireDue(call: Call): Promise<void> {
    const text = `select ${this.#connections.schema}.commit($1, 0, '[]')`
    await this.#connections.query(call, { text, values: [this.#client] })
  }
}

/** What a refusal means; undefined for an answer to a commit. */
export function errorOf(
  { error, lease }: CommitResponse,
  idempotencyKey: string | undefined,
): DureError | undefined {
  switch (error) {
    case undefined:
      return undefined
    case 'lease':
      return new DureError('lease-lost', `the lease ${lease} is gone: nothing was written; take a new lease`)
    case 'reused':
      return new DureError(
        'invalid',
        `another request with the idempotency key "${idempotencyKey}" was committed before: use a new key for a new request`,
      )
    default:
      return error satisfies never
  }
}
