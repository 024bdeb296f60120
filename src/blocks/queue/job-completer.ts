import { text } from '../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { BackgroundTask, type TaskOptions } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { countThatFits } from './commit-size.ts'

/** `refused`: the job's row has changed. `unknown`: a commit got no response, and may have written it. */
type Stored = 'written' | 'refused' | 'unknown'

interface Ending {
  /** The row of the job as this process claimed it. Absent for the result of a job that is confirmed already. */
  readonly held?: Comparison
  readonly lease: Lease
  readonly operations: readonly Operation[]
  readonly settled: (stored: Stored) => void
  mayBeWritten: boolean
}

/** Writes how jobs ended: those that end while a commit is under way share the next one. */
export class Endings {
  readonly #context: BlockContext
  readonly #task: BackgroundTask
  #waiting: Ending[] = []
  #isWriting = false

  constructor(context: BlockContext, reporting: Omit<TaskOptions, 'action'>) {
    this.#context = context
    this.#task = new BackgroundTask(context, { ...reporting, action: 'store the outcome of jobs' })
  }

  /** Settles when it is written, or when another process has the job by now and will end it. */
  write(ending: Omit<Ending, 'settled' | 'mayBeWritten'>): Promise<Stored> {
    return new Promise((settled) => {
      this.#waiting.push({ ...ending, settled, mayBeWritten: false })
      if (!this.#isWriting) void this.#writeAll()
    })
  }

  /** Reads something that decides how a job ends, for as long as the lease lives. Undefined if that fails. */
  read<Value>(lease: Lease, read: () => Promise<Value>): Promise<Value | undefined> {
    return this.#task.retry(lease.signal, read).catch((error: unknown) => {
      this.#task.failed(error)
      if (!this.#isWriting) this.#task.reset()
      return undefined
    })
  }

  async #writeAll(): Promise<void> {
    this.#isWriting = true
    while (this.#waiting.length > 0) {
      const left = await this.#commit(this.#next())
      this.#waiting.unshift(...left)
    }
    this.#task.reset()
    this.#isWriting = false
  }

  #next(): Ending[] {
    const fitting = this.#waiting.slice(0, countThatFits(this.#waiting))
    const written = new Set<string>()
    // A commit writes a key once. A job may be there twice: it was lost and taken again, or its first ending was written without an answer.
    const again = fitting.findIndex(({ operations }) =>
      operations.some(({ key }) => written.size === written.add(text(key)).size),
    )
    return this.#waiting.splice(0, again === -1 ? fitting.length : again)
  }

  /** Settles what it can, and returns the endings to retry. */
  async #commit(batch: readonly Ending[]): Promise<readonly Ending[]> {
    try {
      const fenced = batch.filter(({ held }) => held !== undefined)
      const comparisons = fenced.map(({ held }) => held!)
      const operations = batch.flatMap((ending) => ending.operations)
      const result = await this.#context.store.commit({ comparisons, operations })
      this.#task.succeeded()
      if (result.committed) {
        for (const { settled } of batch) settled('written')
        return []
      }
      return without(
        batch,
        fenced.filter(({ held }, at) => result.found[at] !== held!.version),
      )
    } catch (error) {
      if (hasCode(error, 'closed')) return without(batch, batch)
      for (const ending of batch) ending.mayBeWritten = true
      await pause(this.#context.runtime, this.#task.failed(error), batch[0]!.lease.signal)
      // Without its lease a job is given to others, whatever becomes of this one.
      return without(
        batch,
        batch.filter(({ lease }) => lease.signal.aborted),
      )
    }
  }
}

/** Settles the endings that are given up, and returns the others. */
function without(batch: readonly Ending[], givenUp: readonly Ending[]): readonly Ending[] {
  for (const { settled, mayBeWritten } of givenUp) settled(mayBeWritten ? 'unknown' : 'refused')
  return batch.filter((ending) => !givenUp.includes(ending))
}
