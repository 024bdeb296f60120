import { EventEmitter } from 'node:events'
import type { Driver } from './driver.ts'
import { type Callback, readArguments, type Statement, type StatementResult } from './statement.ts'

/** What a pool lends, with the methods of a connection of mysql2. A subclass decides where statements go. */
export abstract class CheckedOutConnection extends EventEmitter {
  /** Of the pool: `mysql2/promise` asks it whether errors get the stack of their callers. */
  readonly config: unknown
  readonly #driver: Driver

  constructor(driver: Driver, config: unknown) {
    super()
    this.#driver = driver
    this.config = config
  }

  abstract run(statement: Statement): Promise<StatementResult>
  /** Sends a command of mysql2 that tells its rows and errors by events. */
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

  /** As that of mysql2: a second time does nothing. */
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

/** What `query` returns when it was given a callback. */
export function commandOf(result: Promise<StatementResult>, callback: Callback): EventEmitter {
  const command = new EventEmitter()
  const end = (error: Error | null, rows?: unknown, fields?: unknown): void => {
    try {
      command.emit('end')
      callback(error, rows, fields)
    } catch (thrown) {
      // It is the program's own, and uncaught as with mysql2.
      process.nextTick(() => {
        throw thrown
      })
    }
  }
  result.then(({ rows, fields }) => end(null, rows, fields), end)
  return command
}

export const releasedError = (): Error =>
  new Error('The connection was released to the pool, and takes no statements')
