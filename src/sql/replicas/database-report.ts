import { BackgroundTask } from '../../blocks/core/background-task.ts'
import type { BlockContext } from '../../blocks/core/block-context.ts'
import { logOf } from '../../blocks/core/monitor.ts'
import { utf8 } from '../../foundation/bytes.ts'
import type { DatabaseServer } from '../../ports/sql/database-server.ts'
import type { FailoverRisks } from './servers-dependencies.ts'

export const DATABASES = '+database\0'
const REPORT_INTERVAL_MS = 10_000

/** Periodically reports the state of a database's servers to the store, for as long as this process uses them. */
export class DatabaseReporter {
  readonly #context: BlockContext
  readonly #id: string
  readonly #task: BackgroundTask
  #reportedAtMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext) {
    this.#context = context
    this.#task = new BackgroundTask(context, {
      where: 'databases',
      action: 'report the state of the servers',
    })
    this.#id = context.runtime.random.id().toString(36)
  }

  report(database: string, servers: readonly DatabaseServer[], risks: FailoverRisks = new Map()): void {
    const { store, runtime } = this.#context
    if (servers.some(({ leftOut }) => leftOut === 'no-position')) {
      const where = `database ${database}`
      logOf(this.#context).warnOnce(
        { event: 'replicas-unused', where },
        `${where}: the functions that report WAL positions are denied, as they are on Aurora, so replication lag cannot be measured and reads go to the primary. Grant EXECUTE on them, or remove the replicas from the options`,
      )
    }
    for (const { name } of servers.filter(({ leftOut }) => leftOut === 'another-database')) {
      logOf(this.#context).warnOnce(
        { event: 'replicas-unused', where: `replica ${name}` },
        `replica ${name} holds another database than ${database}, so it is not used. Correct its URL`,
      )
    }
    for (const { name, leftOut, problem } of servers) {
      if (leftOut !== 'another-epoch' || problem === undefined) continue
      logOf(this.#context).warnOnce(
        { event: 'replica-diverged', where: `replica ${name}` },
        `replica ${name} serves no reads: ${problem}`,
      )
    }
    for (const [event, risk] of risks) {
      const where = `database ${database}`
      logOf(this.#context).warnOnce({ event, where }, `${where}: ${risk}`)
    }
    const nowMs = runtime.clock.monotonicMs()
    if (nowMs - this.#reportedAtMs < REPORT_INTERVAL_MS) return
    this.#reportedAtMs = nowMs
    const key = utf8(`${DATABASES}${database}\0${this.#id}`)
    // The write is neither awaited nor retried, because the next status report follows soon.
    store.put(key, utf8(JSON.stringify({ servers })), { ttlMs: 3 * REPORT_INTERVAL_MS }).then(
      () => this.#task.succeeded(),
      (error: unknown) => this.#task.failed(error),
    )
  }
}
