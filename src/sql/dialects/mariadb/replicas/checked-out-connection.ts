import { EventEmitter } from 'node:events'
import type { Connection } from 'mysql2'
import { poolTransactionError } from '../../../replicas/pool-transaction.ts'
import type { Driver } from './driver.ts'
import { leavesTransactionOpen } from './open-transaction.ts'
import { type Callback, readArguments, type Statement, type StatementResult } from './statement.ts'

const CHECK_OUT = 'pool.getConnection()'

/** A checked-out connection with the API of a mysql2 connection. Subclasses decide where its statements go. */
export abstract class CheckedOutConnection extends EventEmitter {
  /**
   * The pool's configuration. `mysql2/promise` reads it to decide whether to capture the caller's stack trace for
   * errors.
   */
  readonly config: unknown
  readonly #driver: Driver

  constructor(driver: Driver, config: unknown) {
    super()
    this.#driver = driver
    this.config = config
  }

  abstract run(statement: Statement): Promise<StatementResult>
  /** Sends a mysql2 command that emits its rows and errors as events. */
  abstract stream(statement: Statement, command: EventEmitter): void
  /** The driver's connection, once a statement has acquired one that is kept until `release`. */
  abstract get driverConnection(): Connection | undefined
  protected abstract checkIn(isToEnd: boolean): void

  query(options: string | { readonly sql: string }, values?: unknown, callback?: unknown): EventEmitter {
    const asked = readArguments('query', options, values, callback)
    return asked.callback === undefined ? this.#stream(asked.statement) : this.#send(asked)
  }

  execute(options: string | { readonly sql: string }, values?: unknown, callback?: unknown): EventEmitter {
    return this.#send(readArguments('execute', options, values, callback))
  }

  /** Runs a query of the pool itself, which must not leave a transaction open. */
  runAndRelease({ statement, callback }: ReturnType<typeof readArguments>): EventEmitter {
    const isRefused = leavesTransactionOpen(statement.text)
    if (!isRefused && callback === undefined && statement.method === 'query')
      return this.#stream(statement).once('end', () => this.release())
    const result = isRefused
      ? Promise.reject(poolTransactionError('the query was not run', CHECK_OUT))
      : this.run(statement).then((response) => this.#refuseIfOpen(response))
    const command =
      callback === undefined ? emitResult(result, new EventEmitter()) : commandOf(result, callback)
    return command.once('end', () => this.release())
  }

  /** Whether the latest response showed an open transaction that the statement's text may not reveal. */
  protected get reportsTransaction(): boolean {
    return false
  }

  #refuseIfOpen(response: StatementResult): StatementResult {
    if (!this.reportsTransaction) return response
    this.destroy()
    throw poolTransactionError('the transaction was rolled back', CHECK_OUT)
  }

  beginTransaction(callback?: unknown): EventEmitter {
    return this.#send(readArguments('query', 'start transaction', callback, undefined))
  }

  commit(callback?: unknown): EventEmitter {
    return this.#send(readArguments('query', 'commit', callback, undefined))
  }

  rollback(callback?: unknown): void {
    this.query('rollback', callback ?? (() => undefined))
  }

  ping(callback?: unknown): void {
    this.query('select 1', callback ?? (() => undefined))
  }

  /** The server's ID of the connection. It is null until a statement such as `begin` has acquired one. */
  get threadId(): number | null {
    return this.driverConnection?.threadId ?? null
  }

  pause(): void {
    this.driverConnection?.pause()
  }

  resume(): void {
    this.driverConnection?.resume()
  }

  /** Returns the connection to its pool. As in mysql2, a second call does nothing. */
  release(): void {
    this.checkIn(false)
  }

  destroy(): void {
    this.checkIn(true)
  }

  end(callback?: () => void): void {
    this.release()
    callback?.()
  }

  promise(promiseOf?: PromiseConstructor): unknown {
    return this.#driver.PoolConnection.prototype.promise.call(this as never, promiseOf)
  }

  escape(value: unknown): string {
    return this.#formatter.escape(value)
  }

  escapeId(value: string): string {
    return this.#driver.escapeId(value)
  }

  format(text: string, values?: unknown): string {
    return this.#formatter.format(text, values as string[])
  }

  /** A connection that applies the pool's options, such as `timezone`. Formatting does not need it to be open. */
  get #formatter(): Connection {
    const { prototype } = this.#driver.Connection
    return this.driverConnection ?? Object.assign(Object.create(prototype), { config: this.config })
  }

  #send({ statement, callback }: ReturnType<typeof readArguments>): EventEmitter {
    const result = this.run(statement)
    return callback === undefined ? emitResult(result, new EventEmitter()) : commandOf(result, callback)
  }

  #stream(statement: Statement): EventEmitter {
    const command = this.#driver.createQuery(statement.options, statement.values, undefined, this.config)
    this.stream(statement, command)
    return command
  }
}

/** Builds the object that `query` returns when it is given a callback. */
export function commandOf(result: Promise<StatementResult>, callback: Callback): EventEmitter {
  const command = new EventEmitter()
  const end = (error: Error | null, rows?: unknown, fields?: unknown): void => {
    try {
      command.emit('end')
      callback(error, rows, fields)
    } catch (thrown) {
      // The application's callback threw. As in mysql2, that becomes an uncaught exception.
      process.nextTick(() => {
        throw thrown
      })
    }
  }
  result.then(({ rows, fields }) => end(null, rows, fields), end)
  return command
}

/** Reports a result as mysql2 does for a command without a callback. An error that has no listener is thrown. */
export function emitResult(result: Promise<StatementResult>, command: EventEmitter): EventEmitter {
  const emit = (event: string, ...values: unknown[]) => process.nextTick(() => command.emit(event, ...values))
  void result
    .then(
      ({ rows, fields }) => {
        emit('fields', fields)
        for (const row of Array.isArray(rows) ? rows : [rows]) emit('result', row)
      },
      (error: unknown) => emit('error', error),
    )
    .then(() => emit('end'))
  return command
}

export const releasedError = (): Error =>
  new Error('The connection was released to the pool and cannot run statements')
