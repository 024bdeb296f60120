import { compareBytes, utf8 } from '../../foundation/bytes.ts'
import type { StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import { afterPriority, decodeJobOrError, jobKey, partRange, priorityOf, type StoredJob } from './job-rows.ts'

/** Jobs that are read ahead, so that one look is enough for several commits. */
const AHEAD_JOBS = 256
const AHEAD_BYTES = 4 << 20
/** Nothing tells that the holder of a job has died. */
const LOOK_FOR_DEAD_MS = 1_000
/** A look from the beginning, at most so often, and for at most a twentieth of the time. */
const WHOLE_MS = 1_000
const WHOLE_SHARE = 20
/** Machines whose clocks differ by less add jobs where the next look sees them. */
const CLOCKS_DIFFER_MS = 200

export interface Seen {
  /** That are due, and nobody has them; the first in line first. */
  readonly free: StoredJob[]
  sizeBytes: number
  /** When it is time to look again though nothing has changed. */
  againInMs: number
  /** Of the retries that the circuit breaker holds back, the best one to probe with. Only a scan from the beginning finds it. */
  probe?: StoredJob
  readonly malformed: { readonly row: StoredRow; readonly error: Error }[]
}

/**
 * Finds the jobs that may begin. Where jobs were removed a store has to read past what is left of them. So a look begins at the first job
 * of the last one, and only now and then with the first of all.
 */
export class Lookout {
  readonly #context: BlockContext
  readonly #queue: string
  readonly #breaker: CircuitBreaker | undefined
  /** By priority, the higher ones first: where the first job was. */
  #heads = new Map<number, Uint8Array>()
  #wholeAtMs = Number.NEGATIVE_INFINITY

  /** With a breaker it skips the retries that are held back, and later scans begin after them. */
  constructor(context: BlockContext, queue: string, breaker?: CircuitBreaker) {
    this.#breaker = breaker
    this.#context = context
    this.#queue = queue
  }

  /** A row has changed: the next look does not begin after it. Nothing else tells of a priority that no job had before. */
  heard(key: Uint8Array): void {
    const priority = priorityOf(key)
    if (priority === undefined) return
    const head = this.#heads.get(priority)
    if (head === undefined || compareBytes(key, head) < 0) this.#heads.set(priority, key)
  }

  /** The next look begins with the first job of all. */
  startOver(): void {
    this.#wholeAtMs = Number.NEGATIVE_INFINITY
  }

  /** `session`: of this process, which lives. */
  async look(session: string): Promise<Seen> {
    const { clock } = this.#context.runtime
    const seen: Seen = { free: [], malformed: [], sizeBytes: 0, againInMs: Number.POSITIVE_INFINITY }
    const living = new Map([[session, Promise.resolve(true)]])
    const isAlive = (holder: string): Promise<boolean> => {
      const known = living.get(holder) ?? this.#context.store.get(utf8(holder)).then(({ exists }) => exists)
      living.set(holder, known)
      return known
    }
    const startMs = clock.monotonicMs()
    if (startMs >= this.#wholeAtMs) {
      let from: Uint8Array | undefined = partRange(this.#queue, 'job').from
      while (from !== undefined) from = await this.#lookFrom(from, undefined, seen, isAlive)
      const endMs = clock.monotonicMs()
      this.#wholeAtMs = endMs + Math.max(WHOLE_MS, WHOLE_SHARE * (endMs - startMs))
      if (this.#breaker !== undefined) seen.againInMs = Math.min(seen.againInMs, this.#wholeAtMs - endMs)
      return seen
    }
    for (const [priority, head] of [...this.#heads].sort(([left], [right]) => right - left)) {
      if (isFull(seen)) break
      const recent = this.#recent(priority)
      const from = compareBytes(head, recent) < 0 ? head : recent
      this.#heads.set(priority, recent)
      await this.#lookFrom(from, afterPriority(this.#queue, priority), seen, isAlive)
    }
    seen.againInMs = Math.min(seen.againInMs, this.#wholeAtMs - startMs)
    return { ...seen, probe: undefined }
  }

  /** Where to go on, when the rest of a priority is not due yet. */
  async #lookFrom(
    from: Uint8Array,
    to: Uint8Array | undefined,
    seen: Seen,
    isAlive: (session: string) => Promise<boolean>,
  ): Promise<Uint8Array | undefined> {
    const { store, runtime } = this.#context
    const nowMs = runtime.clock.wallMs()
    let priority: number | undefined
    const recentKeys = new Map<number, Uint8Array>()
    const recentKey = (of: number): Uint8Array =>
      recentKeys.get(of) ?? recentKeys.set(of, this.#recent(of, nowMs)).get(of)!
    const range = { from, to: to ?? partRange(this.#queue, 'job').to }
    for await (const row of store.range(range, { pageSize: AHEAD_JOBS })) {
      const job = decodeJobOrError(row)
      if (job instanceof Error) {
        if (seen.malformed.length < AHEAD_JOBS) seen.malformed.push({ row, error: job })
        continue
      }
      if (
        job.dueAt <= nowMs &&
        job.by === undefined &&
        this.#breaker?.holdsBack({ ...job, counted: job.begun })
      ) {
        if (seen.probe === undefined || this.#probeRank(job) < this.#probeRank(seen.probe)) seen.probe = job
        if (job.priority !== priority) this.#heads.set(job.priority, recentKey(job.priority))
        continue
      }
      if (job.priority !== priority) this.#heads.set(job.priority, job.key)
      priority = job.priority
      // One that was not delayed is due, whatever the clock says of who added it.
      if (job.dueAt > Math.max(nowMs, job.addedAt)) {
        seen.againInMs = Math.min(seen.againInMs, job.dueAt - nowMs)
        return afterPriority(this.#queue, priority)
      }
      if (job.by !== undefined && (await isAlive(job.by.session))) {
        seen.againInMs = Math.min(seen.againInMs, LOOK_FOR_DEAD_MS)
        continue
      }
      seen.free.push(job)
      seen.sizeBytes += job.data.length
      if (isFull(seen)) return undefined
    }
    return undefined
  }

  #probeRank(job: StoredJob): number {
    return this.#breaker!.probeRank(job.id, job.begun + (job.spared ?? 0))
  }

  #recent(priority: number, nowMs = this.#context.runtime.clock.wallMs()): Uint8Array {
    const dueAt = nowMs - CLOCKS_DIFFER_MS
    return jobKey(this.#queue, { id: '', priority, dueAt })
  }
}

/** Whether there may be more than was read. */
export const isFull = ({ free, sizeBytes }: Seen): boolean =>
  free.length >= AHEAD_JOBS || sizeBytes > AHEAD_BYTES
