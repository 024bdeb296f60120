import type { PoolClient, QueryResult } from 'pg'
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'
import { canPipeline, sendPipeline } from './pipeline.ts'

/**
 * The statements that begin a transaction. The lock timeout breaks deadlocks that span two databases, which neither
 * server can detect.
 */
const BEGIN_STATEMENTS = [{ text: 'begin' }, { text: "set local lock_timeout = '10s'" }]

/** A cursor or a stream. */
interface Submittable {
  submit?: unknown
  handleError(error: unknown): void
}

/**
 * A transaction that sends `begin` in the round trip of its first statement. Nothing else is sent until the server
 * confirms `begin`, because a statement outside the transaction would autocommit. Statements that wait for `begun` are
 * sent in call order.
 */
export class LazyTransaction {
  /** The client for the application. Its `query` begins the transaction on first use. */
  readonly sql: SqlTransaction
  readonly #client: PoolClient
  readonly #rethrow: (error: unknown) => never
  #begun: Promise<unknown> | undefined
  #isOpen = false

  constructor(client: PoolClient, refused: (error: unknown) => never) {
    this.#client = client
    this.#rethrow = refused
    const query = (...given: unknown[]) => this.#query(given)
    // Report `T` (in a transaction) even before `begin` is sent, because Dure's functions that take a `tx` refuse a
    // client without an open transaction.
    const status = () => (this.#isOpen ? client.getTransactionStatus?.() : 'T')
    this.sql = new Proxy(client, {
      get: (_, key) =>
        key === 'query' ? query : key === 'getTransactionStatus' ? status : Reflect.get(client, key),
    })
  }

  /** Sends `begin` unless an earlier statement has, and resolves once the server has confirmed it. */
  begun(): Promise<unknown> {
    this.#begun ??= this.#client
      .query(BEGIN_STATEMENTS.map(({ text }) => text).join('; '))
      .then(() => (this.#isOpen = true), this.#rethrow)
    return this.#begun
  }

  #query(given: readonly unknown[]): unknown {
    const [first, values] = given
    // Pipeline `begin` only with a parameterized query. One without values may contain several statements, which a
    // pipeline does not accept.
    const isPlain = given.length === 2 && typeof first === 'string' && Array.isArray(values)
    if (this.#begun === undefined && isPlain && values.length > 0 && canPipeline(this.#client))
      return this.#beginWith(first, values)
    const sent = this.begun().then(() => Reflect.apply(this.#client.query, this.#client, given))
    const callback = given.at(-1)
    if (typeof (first as Submittable | undefined)?.submit === 'function') {
      sent.catch((error) => (first as Submittable).handleError(error))
      return first
    }
    return typeof callback === 'function' ? void sent.catch((error) => callback(error)) : sent
  }

  async #beginWith(config: string, values: unknown[]): Promise<QueryResult> {
    const outcome = new Promise<{ error: unknown; result: QueryResult | undefined; completed: number }>(
      (resolve) =>
        sendPipeline(
          this.#client,
          { before: BEGIN_STATEMENTS, config, values, after: [] },
          (error, result, progress) => resolve({ error, result, completed: progress.completed }),
        ),
    )
    this.#begun = outcome.then(({ error, completed }) => {
      if (completed < BEGIN_STATEMENTS.length) this.#rethrow(error)
      this.#isOpen = true
    })
    await this.#begun
    const { error, result } = await outcome
    if (result !== undefined) return result
    // Recapture the stack trace, so that it points to the caller instead of the socket handler.
    Error.captureStackTrace(error as Error)
    throw error
  }
}
