import { CLOSE_TIMEOUT_MS, type DureCloseOptions } from '../../app/close-options.ts'
import { Dure } from '../../app/dure.ts'
import type { Claim } from '../../blocks/core/claim/claim.ts'
import type { LockOptions } from '../../blocks/lock/lock.ts'
import type { Queue } from '../../blocks/queue/queue.ts'
import type { Topic } from '../../blocks/topic/topic.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import type { Logger } from '../../foundation/logger.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { stderrLogger } from '../../runtime/node/stderr-logger.ts'
import { beginVirtualWait } from './running-code.ts'
import type { SqlPool } from './sql/sql-types.ts'
import { TestDatabase } from './sql/test-database.ts'
import { TestProcess } from './test-process.ts'
import { checkDuration, TestWorld, type VirtualTimeOptions } from './test-world.ts'

const IDLE_TIMEOUT_MS = 60 * 60_000
/** How much virtual time `close` waits for shutdown to finish after its own timeout has passed. */
const CLOSE_MS_MAX = 60_000

export interface TestDureOptions extends VirtualTimeOptions {
  /** Receives Dure's log entries. By default, warnings and errors go to stderr. */
  readonly logger?: Logger | undefined
}

const optionNames: Names<TestDureOptions> = {
  now: true,
  seed: true,
  realWaitMs: true,
  around: true,
  sql: true,
  logger: 'object',
}

/**
 * Opens Dure in memory, on a virtual clock, for unit tests. It uses no process, port, file or native module.
 *
 * ```ts
 * await using dure = await testDure()
 * await reminders.add({ user: 'alice' }, { delayMs: 3 * 86_400_000 })
 * await dure.advance(3 * 86_400_000)
 * ```
 *
 * Due work runs automatically, but time passes only in `advance`. Until the result is closed, `Date.now()` and
 * `new Date()` follow the virtual clock. `setTimeout` and `performance.now()` stay real.
 *
 * If the test only awaits the `result()` of work that waits for a retry, that call rejects after half a second of real
 * time, with the handler's error as its `cause`.
 */
export async function testDure(options: TestDureOptions = {}): Promise<TestDure> {
  checkNames('the options of testDure', options, optionNames)
  const database = options.sql === undefined ? undefined : await TestDatabase.open(options.sql, 'any')
  const world = new TestWorld(options, database)
  const process = new TestProcess(world, {
    name: 'test',
    canStall: true,
    logger: options.logger ?? stderrLogger(),
  })
  return new TestDure(world, process, 'owns the clock')
}

/** The whole API of `Dure`, and control over its virtual clock. */
export class TestDure extends Dure {
  readonly #world: TestWorld
  readonly #process: TestProcess
  readonly #ownsClock: boolean
  /**
   * Resolves when the latest call of `advance` has finished. The next call waits for it, so that calls never overlap.
   */
  #advancing: Promise<unknown> = Promise.resolve()
  #isClosed = false

  /** `role` says who moves the virtual clock: this instance through `advance`, or the crash test that created it. */
  constructor(world: TestWorld, process: TestProcess, role: 'owns the clock' | 'in a crash test') {
    super(process.store, process.runtime, { around: world.around })
    this.#world = world
    this.#process = process
    this.#ownsClock = role === 'owns the clock'
  }

  /**
   * This process's `pg` pool, connected to the database of the option `sql`. Pass it to your ORM. It throws `invalid`
   * without that option. If a statement could not be simulated, the next `advance`, `drain` or `close` throws
   * `unsupported`.
   */
  get sql(): SqlPool {
    return (
      this.#process.sql?.pool ??
      refuseArgument('dure.sql was used, but the test has no database', 'pass sql: () => new PGlite()')
    )
  }

  /**
   * Moves the clock forward, and runs everything that falls due on the way, in order: delays, retries, timeouts,
   * schedules, sleeps and expiries. Idle time is skipped. It throws `invalid` in a handler.
   */
  async advance(durationMs: number): Promise<void> {
    checkDuration('the argument of advance', durationMs)
    if (!this.#ownsClock) return this.#process.idleAfter(durationMs)
    if (this.#isClosed)
      throw new DureError('closed', 'advance or drain was called after close; await it before the test ends')
    if (this.#world.running.includesCaller)
      refuseArgument(
        'advance or drain was called in a handler, and would wait for that handler',
        'use dure.sleep there',
      )
    const advanced = this.#advancing.then(() => this.#world.runUntil(this.#world.clock.nowMs + durationMs))
    this.#advancing = advanced
    await advanced
    this.#throwSqlFailure()
  }

  /** Runs until nothing is ready to run, without moving the clock. */
  drain(): Promise<void> {
    return this.advance(0)
  }

  /** Resolves after this much virtual time, without moving the clock. Use it in mocks, to simulate a slow call. */
  async sleep(durationMs: number): Promise<void> {
    checkDuration('the argument of sleep', durationMs)
    await this.#process.sleep(durationMs)
  }

  /**
   * The same as `Dure.lock`, but reports to the virtual clock that waiting for the lock is not real I/O, so time may advance
   * meanwhile.
   */
  override lock<Result>(
    names: string | readonly string[],
    run: (lock: Claim) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result> {
    if (typeof run !== 'function') return super.lock(names, run, options)
    const endWait = beginVirtualWait()
    const holding = (lock: Claim): Result | Promise<Result> => {
      endWait()
      return run(lock)
    }
    return super.lock(names, holding, options).finally(endWait)
  }

  /** Returns the data of the queue's waiting and delayed jobs, ordered by due time, without running any of them. */
  async enqueued<Data, Result>(queue: Queue<Data, Result>): Promise<Data[]> {
    const jobs = []
    for await (const job of queue.list())
      if (job.state === 'waiting' || job.state === 'delayed') jobs.push(job)
    return jobs.sort((left, right) => left.dueAtMs! - right.dueAtMs!).map(({ data }) => data as Data)
  }

  /** The data of all events of a topic, in order. */
  async published<Data>(topic: Topic<Data>): Promise<Data[]> {
    const events: Data[] = []
    for await (const { data } of topic.read({ follow: false })) events.push(data)
    return events
  }

  /** Closes the workers and the store, and restores `Date`. Handlers that are still running get `timeoutMs` of virtual time (default 25 s, or an hour with `whenIdle`). */
  override async close(options?: DureCloseOptions): Promise<void> {
    // A handler cannot run the clock that it runs on.
    if (!this.#ownsClock || this[internal].isCallerAwaited) return super.close(options)
    const timeoutMs = options?.timeoutMs ?? (options?.whenIdle ? IDLE_TIMEOUT_MS : CLOSE_TIMEOUT_MS)
    const closing = super.close({ ...options, timeoutMs })
    this.#isClosed = true
    let hasEnded = false
    const end = (): boolean => (hasEnded = true)
    closing.then(end, end)
    try {
      await this.#world.runUntil(this.#world.clock.nowMs + timeoutMs + CLOSE_MS_MAX, () => hasEnded)
      if (hasEnded) await closing
      this.#world.sql?.checkNoneBlocked()
      this.#throwSqlFailure()
    } finally {
      this.#world.close()
      await this.#world.sql?.database.close()
    }
  }

  #throwSqlFailure(): void {
    const failure = this.#world.sql?.takeFailure()
    if (failure !== undefined) throw failure
  }
}
