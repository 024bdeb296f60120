import type { EventEmitter } from 'node:events'
import type { Connection } from 'mysql2'
import { DureError } from '../../../../foundation/errors.ts'
import { StatementQueue } from '../../../replicas/statement-queue.ts'
import type { LockAttempt, LockingRoute } from '../../../shards/slot-locks.ts'
import type { Flavor } from '../flavor.ts'
import { CheckedOutConnection, emitResult, releasedError } from '../replicas/checked-out-connection.ts'
import type { Driver } from '../replicas/driver.ts'
import { isBroken, isReadOnly, type MariadbServers } from '../replicas/mariadb-servers.ts'
import { refuseDiagnostic } from '../replicas/previous-statement.ts'
import { RoutedConnection } from '../replicas/routed-connection.ts'
import {
  headerOf,
  PLAIN_ROWS,
  type Rows,
  type Statement,
  type StatementResult,
} from '../replicas/statement.ts'
import { readAndCheck, readOnShard } from './checked-read.ts'
import { tryLockSlot } from './lock-slot.ts'
import { withoutHints } from './optimizer-hints.ts'
import { hasSlotSql, lockSlotSql } from './shard-schema.ts'
import { kindOf } from './statement-kind.ts'

export interface Slot {
  readonly slot: number
  readonly flavor: Flavor
  readonly follow: () => Promise<LockingRoute>
  /** The value that identifies a transaction to the write checks. */
  readonly mark: () => string
  readonly serversOf: (shard: string) => MariadbServers
}

/**
 * The state of the connection's transaction. `doubted`: a statement failed, which may have rolled the transaction back.
 * `lost`: the server has rolled it back.
 */
type Transaction = 'none' | 'open' | 'doubted' | 'lost'

/** The status flag of a response that says that a transaction is open. */
const IN_TRANSACTION = 1

const own = (text: string): Statement => ({ method: 'query', text, options: text, values: undefined })

/**
 * The connection that the pool of `on(id)` hands out. Every write runs in a transaction that has locked the ID's hash
 * slot, so that its rows cannot move to another shard meanwhile.
 */
export class SlotConnection extends CheckedOutConnection {
  readonly #slot: Slot
  readonly #driver: Driver
  #route: LockingRoute | undefined
  /**
   * The connection to the shard's primary. It is held from the first write until release, so that `last_insert_id()`
   * refers to this connection's writes.
   */
  #primary: RoutedConnection | undefined
  /** The connection whose `threadId` the application has read, so that it may cancel a statement with it. */
  #identified: RoutedConnection | undefined
  #transaction: Transaction = 'none'
  /**
   * The `set transaction` statements received so far. They are kept so that they can be sent again if the transaction
   * has to start on another shard.
   */
  #settings: Statement[] = []
  readonly #queue = new StatementQueue()
  #isReleased = false
  #isDestroyed = false

  constructor(slot: Slot, driver: Driver, config: unknown) {
    super(driver, config)
    this.#slot = slot
    this.#driver = driver
  }

  get driverConnection(): Connection | undefined {
    return this.#primary?.driverConnection
  }

  override get threadId(): number | null {
    this.#identified = this.#primary
    return super.threadId
  }

  run(statement: Statement): Promise<StatementResult> {
    return this.#serialized(() => this.#run(statement))
  }

  stream(statement: Statement, command: EventEmitter): void {
    this.#serialized(async () => {
      if (this.#transaction === 'none' || kindOf(statement.text) !== 'rows') {
        // A write or a `commit` without a callback has no rows to stream. `emitResult` reports its error.
        if (!this.#servers.onlyReads(withoutHints(statement.text))) {
          const result = this.#run(statement)
          emitResult(result, command)
          return void (await Promise.allSettled([result]))
        }
        const advice = 'pass a callback, or stream rows inside a transaction of on(id)'
        throw new DureError('invalid', `rows may move to another shard while a stream reads them: ${advice}`)
      }
      await this.#requireOpen()
      // This class does not see a stream's errors, so check before the next statement whether the transaction is still
      // open.
      this.#transaction = 'doubted'
      this.#held().stream(statement, command)
    }).catch((error: unknown) => process.nextTick(() => command.emit('error', error)))
  }

  protected checkIn(isToEnd: boolean): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#isDestroyed = isToEnd
    if (isToEnd) this.#drop(true)
    else this.#queue.afterAll(() => this.#release())
  }

  #release(): void {
    if (this.#transaction === 'open') this.#servers.reportOpenTransaction()
    this.#drop(this.#transaction !== 'none' || this.#settings.length > 0)
  }

  #serialized<Result>(run: () => Promise<Result>): Promise<Result> {
    if (this.#isReleased) return Promise.reject(releasedError())
    return this.#queue.run(async () => {
      this.#route ??= await this.#slot.follow()
      return run()
    })
  }

  async #run(statement: Statement): Promise<StatementResult> {
    const isFree = this.#primary === undefined && this.#transaction === 'none'
    if (isFree && this.#servers.onlyReads(withoutHints(statement.text))) {
      const response = await this.#read(statement)
      if (response !== undefined) return response
    }
    const kind = kindOf(statement.text)
    if (kind === 'begin') {
      return this.#begin(statement).catch((error: unknown) => {
        // Statements that are already queued for this transaction must not autocommit.
        this.#transaction = 'lost'
        throw error
      })
    }
    if (kind === 'commit') await this.#requireOpen().catch((error: unknown) => this.#fail(error))
    if (kind === 'commit' || kind === 'rollback') return this.#end(statement)
    if (kind === 'setting') {
      const response = await this.#held().run(statement)
      this.#settings.push(statement)
      return response
    }
    if (this.#transaction !== 'none') return this.#runInTransaction(statement)
    if (kind === 'of-last') refuseDiagnostic()
    return this.#runAutocommit(statement)
  }

  /**
   * Runs a read-only statement on the shard that owns the rows. Returns undefined if the statement turns out to write.
   */
  async #read(statement: Statement): Promise<StatementResult | undefined> {
    for (const route = this.#route!; ; await route.refresh()) {
      try {
        const check = hasSlotSql(this.#slot.slot, route.version())
        const response = await readOnShard(this.#servers, statement, (on) =>
          readAndCheck(on, statement, check),
        )
        if (response.check !== undefined) return response
      } catch (error) {
        if (isReadOnly(error)) return undefined
        throw error
      }
    }
  }

  /** Wraps a single statement in a transaction, so that its rows cannot move to another shard until it commits. */
  async #runAutocommit(statement: Statement): Promise<StatementResult> {
    await this.#begin(own('start transaction'))
    const response = await this.#runInTransaction(statement).catch(async (error: unknown) => {
      // After a timeout, a rollback would wait for the statement.
      if (isBroken(error)) this.#fail(error)
      await this.#end(own('rollback')).catch(() => undefined)
      throw error
    })
    await this.#end(own('commit'))
    return response
  }

  async #runInTransaction(statement: Statement): Promise<StatementResult> {
    await this.#requireOpen()
    try {
      return await this.#held().run(statement)
    } catch (error) {
      this.#transaction = 'doubted'
      throw error
    }
  }

  /**
   * Throws if the server has rolled the transaction back, as it does after a deadlock. Without this check, the remaining
   * statements would each autocommit.
   */
  async #requireOpen(): Promise<void> {
    if (this.#transaction === 'doubted') {
      // An error carries no status flags, so run a statement that does nothing.
      const { serverStatus } = headerOf(await this.#held().run(own('do 0')))!
      this.#transaction = serverStatus & IN_TRANSACTION ? 'open' : 'lost'
    }
    if (this.#transaction !== 'lost') return
    const found = `${this.#slot.flavor.name} has rolled this transaction back after an error, such as a deadlock`
    throw new DureError('unavailable', `${found}: roll back, and retry the whole transaction`, {
      retryable: true,
    })
  }

  /** Starts the transaction on the shard that currently owns the ID's hash slot. */
  async #begin(statement: Statement): Promise<StatementResult> {
    let response: StatementResult | undefined
    const tryLock = async (): Promise<LockAttempt> => {
      if (this.#primary === undefined) for (const setting of this.#settings) await this.#held().run(setting)
      response = await this.#held().run(statement)
      return this.#tryLock()
    }
    await this.#route!.lock({ tryLock, isClosed: () => this.#isDestroyed }).catch((error) =>
      this.#fail(error),
    )
    this.#transaction = 'open'
    this.#settings = []
    return response!
  }

  async #tryLock(): Promise<LockAttempt> {
    const { slot, flavor } = this.#slot
    // If an identified connection were released, `kill query` would hit its next user instead of this wait.
    const lockSql = lockSlotSql(
      slot,
      this.#route!.version(),
      flavor,
      this.#identified === this.#held(),
      this.#slot.mark(),
    )
    const found = await tryLockSlot((text) => this.#rowsOf(text), lockSql, flavor)
    if (found === 'locked') return found
    await this.#held().run(own('rollback'))
    this.#drop(false)
    return found
  }

  async #end(statement: Statement): Promise<StatementResult> {
    const response = await this.#held()
      .run(statement)
      .catch((error: unknown) => this.#fail(error))
    this.#transaction = 'none'
    this.#settings = []
    return response
  }

  /** Closes the connection, which rolls back any open transaction, and rethrows the error. */
  #fail(error: unknown): never {
    this.#drop(true)
    this.#transaction = 'none'
    this.#settings = []
    throw error
  }

  async #rowsOf(text: string): Promise<Rows> {
    return (await this.#held().run({ ...own(text), options: { sql: text, ...PLAIN_ROWS } })).rows as Rows
  }

  get #servers(): MariadbServers {
    return this.#slot.serversOf(this.#route!.shard())
  }

  #held(): RoutedConnection {
    if (this.#isDestroyed) throw releasedError()
    this.#primary ??= new RoutedConnection(this.#servers, 'slot', this.#driver, this.config)
    return this.#primary
  }

  #drop(isToEnd: boolean): void {
    if (isToEnd) this.#primary?.destroy()
    else this.#primary?.release()
    this.#primary = undefined
  }
}
