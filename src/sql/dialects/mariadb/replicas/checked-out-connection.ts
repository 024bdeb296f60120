import { EventEmitter } from 'node:events'
import type { Driver } from './driver.ts'
import { type Callback, readArguments, type Statement, type StatementResult } from './statement.ts'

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
  protected abstract checkIn(isToEnd: boolean): void

  query(options: string | { readonly sql: string }, values?: unknown, callback?: unknown): EventEmitter {
    const asked = readArguments('query', options, values, callback)
    return asked.callback === undefined ? this.#stream(asked.statement) : this.#runWithCallback(asked)
  }

  execute(options: string | { readonly sql: string }, values?: unknown, callback?: unknown): EventEmitter {
    const asked = readArguments('execute', options, values, callback)
    return this.#runWithCallback({ ...asked, callback: asked.callback ?? (() => undefined) })
  }

  beginTransaction(callback?: unknown): void {
    this.query('start transaction', callback ?? (() => undefined))
  }

  commit(callback?: unknown): void {
    this.query('commit', callback ?? (() => undefined))
  }

  rollback(callback?: unknown): void {
    this.query('rollback', callback ?? (() => undefined))
  }

  ping(callback?: unknown): void {
    this.query('select 1', callback ?? (() => undefined))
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
    return this.#driver.escape(value as string)
  }

  escapeId(value: string): string {
    return this.#driver.escapeId(value)
  }

  format(text: string, values?: unknown): string {
    return this.#driver.format(text, values as string[])
  }

  #runWithCallback({ statement, callback }: ReturnType<typeof readArguments>): EventEmitter {
    return commandOf(this.run(statement), callback!)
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

export const releasedError = (): Error =>
  new Error('The connection was released to the pool and cannot run statements')
