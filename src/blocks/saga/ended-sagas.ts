import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { getMany } from '../../ports/key-value/read-together.ts'
import { type BlockContext, sleep } from '../block-context.ts'
import { isTransient } from '../core/retry-policy.ts'
import { decodeJob, encodeJob, partRange } from '../queue/job-rows.ts'
import { sendMessage } from './from-outside.ts'
import { endIsKept, endMessage } from './inbox.ts'
import {
  endedLineOf,
  logRange,
  moveInLine,
  type Parent,
  putInLine,
  type RunNote,
  readEnd,
  readNote,
  rowKey,
  type StepNote,
} from './saga-rows.ts'

/** Some operations of the last commit are for other rows. */
const ROWS_OF_A_COMMIT = limits.commitOperationsMax - 4
/** A larger end is not sent to the saga that waits, which reads it by itself. */
const MESSAGE_BYTES_MAX = 1_000
/** Between two looks for what other processes have left. */
const LOOK_MS = 10_000

/** A saga that has ended, and its place in the line of those. */
interface EndedSaga extends Comparison {
  readonly id: string
}

/**
 * Looks after sagas that have ended: tells the one that waits for them, and removes them when they have been kept for long enough. Nobody has to have them for that: each commit
 * compares their place in line.
 */
export class EndedSagas {
  readonly #context: BlockContext
  readonly #saga: string
  readonly #keepMs: number

  constructor(context: BlockContext, saga: string, keepMs: number) {
    this.#context = context
    this.#saga = saga
    this.#keepMs = keepMs
  }

  async run(signal: AbortSignal): Promise<void> {
    const { runtime } = this.#context
    while (!signal.aborted) {
      const error = await this.look().catch((thrown: unknown) => thrown)
      if (error instanceof DureError && error.code === 'closed') return
      // Not all processes at the same time.
      await sleep(runtime, LOOK_MS * (0.5 + runtime.random.next()), signal).catch(() => undefined)
    }
  }

  /** At all for which it is time. */
  async look(): Promise<void> {
    const { store, runtime } = this.#context
    for await (const row of store.range(partRange(endedLineOf(this.#saga), 'job'), { pageSize: 100 })) {
      const { id, dueAt, key, version } = decodeJob(row)
      if (dueAt > runtime.clock.wallMs()) return
      // One that cannot be told of, or read, keeps no other one waiting.
      await this.#lookAfter({ id, key, version }).catch((error: DureError) => {
        if (error.code === 'closed' || (isTransient(error) && error.code !== 'overloaded')) throw error
      })
    }
  }

  async #lookAfter(ended: EndedSaga): Promise<void> {
    const { store, runtime } = this.#context
    const saga = this.#saga
    const { id, key, version } = ended
    const [stored, end] = await getMany(store, [rowKey(saga, 'run', id), rowKey(saga, 'end', id)])
    const run = stored!.exists ? readNote<RunNote>(stored!, `the saga ${saga}/${id}`) : undefined
    if (run?.parent === undefined || !end!.exists) return this.#remove(ended)
    const { parent, ...rest } = run
    const isSmall = end!.value.length <= MESSAGE_BYTES_MAX
    const data = isSmall ? readEnd(end!, `${saga}/${id}`) : endIsKept
    const message = { name: endMessage(parent.step), data }
    // It may have been told before: the key tells.
    await sendMessage(this.#context, parent.saga, parent.id, message, { key: `${saga}/${id}` })
    const isTaken = isSmall || (await this.#hasTaken(parent))
    const next: RunNote = isTaken
      ? { ...rest, dueAt: run.endedAt! + this.#keepMs }
      : { ...run, dueAt: Math.ceil(runtime.clock.wallMs() + LOOK_MS) }
    await store.commit({
      comparisons: [
        { key, version },
        { key: rowKey(saga, 'run', id), version: stored!.version },
      ],
      operations: [
        { kind: 'put', key: rowKey(saga, 'run', id), value: utf8(JSON.stringify(next)) },
        ...moveInLine(key, putInLine(saga, id, next, runtime.clock.wallMs())),
      ],
    })
  }

  /** Whether the saga that waited has the result, or needs it no more. */
  async #hasTaken({ saga, id, step }: Parent): Promise<boolean> {
    const keys = [rowKey(saga, 'run', id), rowKey(saga, 'log', id, step)]
    const [run, note] = await getMany(this.#context.store, keys)
    if (!run!.exists || !note!.exists) return true
    const { phase, stuck } = readNote<RunNote>(run!, `the saga ${saga}/${id}`)
    const mayNeedIt = phase === 'running' || stuck?.phase === 'running'
    return !mayNeedIt || readNote<StepNote>(note!, `the step ${step}`).end !== undefined
  }

  /** The row that tells of the saga goes last, so that another process can go on with removing it. */
  async #remove({ id, key, version }: EndedSaga): Promise<void> {
    const { store } = this.#context
    const steps: Operation[] = []
    for await (const row of store.range(logRange(this.#saga, id)))
      steps.push({ kind: 'delete', key: row.key })
    let place = { key, version }
    if (steps.length > ROWS_OF_A_COMMIT) {
      // From here on nobody can have it undone.
      const by = { session: '', worker: '' }
      const value = encodeJob({ id, addedAt: 0, begun: 0, by }, utf8(''))
      const marked = await store.commit({ comparisons: [place], operations: [{ kind: 'put', key, value }] })
      if (!marked.committed) return
      place = { key, version: marked.version }
    }
    while (steps.length > ROWS_OF_A_COMMIT) {
      await store.commit({ comparisons: [place], operations: steps.splice(0, ROWS_OF_A_COMMIT) })
    }
    const rows = (['end', 'in', 'run'] as const).map((part) => rowKey(this.#saga, part, id))
    const operations = [...steps, ...[...rows, key].map((each): Operation => ({ kind: 'delete', key: each }))]
    await store.commit({ comparisons: [place], operations })
  }
}
