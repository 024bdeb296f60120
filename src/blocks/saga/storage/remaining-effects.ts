import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import { isStep, readStep } from './decode-rows.ts'
import { ERASED_JOB, hasErasedJobs } from './erased-jobs.ts'
import {
  confirmedKey,
  type FanOutId,
  fanOutId,
  type IndexedEnd,
  type JobEnd,
  storedOutcomes,
} from './fan-out.ts'
import { readRuns } from './find-runs.ts'
import type { KeptJobs, KeptKeys, KeyVersion } from './kept-keys.ts'
import { logRange, mayHaveEffect, type RunRecord, type StepRecord, stepOf } from './saga-rows.ts'
import { isChildOf } from './tombstone.ts'
import { withLateSuccesses } from './unreported-jobs.ts'

/** Kept results, job ids and children are stored in the run's state, which must fit into one row. */
const KEPT_BYTES_MAX = 256 << 10
/** An allowance for the index and the field names of each entry. */
const ENTRY_BYTES = 100
/** The names serve only to ask the operator, so a run with many steps keeps the first. */
const KEPT_NAMES_MAX = 100

export const CONFIRMED_JOBS = 'its jobs were confirmed'

export interface Run {
  readonly saga: string
  readonly id: string
  readonly run: RunRecord
}

export async function readSteps(
  store: KeyValueStore,
  { saga, id }: Omit<Run, 'run'>,
  { signal, timeoutMs }: CallOptions,
): Promise<Map<string, StepRecord>> {
  const steps = new Map<string, StepRecord>()
  for await (const row of store.range(logRange(saga, id), { signal, timeoutMs })) {
    const name = stepOf(row.key)
    if (isStep(name)) steps.set(name, readStep(row, name))
  }
  return steps
}

/**
 * Whether the effect of a step is known to be gone, because it was compensated or failed with a business error. Any
 * other step may have had its effect, even one without a record. Compensating a fan-out without an `undo` only cancels jobs.
 */
function isGone({ undo, skipped, jobs, end = {} }: StepRecord): boolean {
  const isUndone = undo === 'done' && skipped !== 'undo'
  const isRefused = 'failed' in end && end.failed.listedAs !== undefined
  if (jobs === undefined) return isUndone || isRefused
  return (
    (isUndone && jobs.hasUndo !== false) ||
    (jobs.added === 0 && !jobs.retries) ||
    (isRefused && jobs.count === 1)
  )
}

/** Whether the step has ended in a way that no key deduplicates: confirmed, with `attempts: 1`, or by an operator. */
const mustNotRunAgain = (record: StepRecord): boolean =>
  Boolean(record.hasConfirmation ?? record.isOnce ?? record.skipped === 'step')

/** The steps that start afresh in a restart, although they were not compensated. A step of a child is `call/step`. */
export type Repeat = 'all' | readonly string[]

interface Choices extends CallOptions {
  readonly repeat?: Repeat | undefined
  /** Whether a fan-out with confirmed jobs keeps their results, instead of being unprotected. */
  readonly keepsConfirmedJobs?: boolean | undefined
}

/** Finds the effects that an ended run and its children have left, for one restart. */
export class RemainingEffects {
  /** The steps that keep their keys or results, because their effects may still exist. */
  readonly kept: string[] = []
  /** The steps whose effects the restart may repeat although the caller has not chosen them, each with the reason. */
  readonly unprotected = new Map<string, string>()
  /** The names in `repeat` that belong to a recorded step. */
  readonly matched = new Set<string>()
  readonly #context: BlockContext
  readonly #call: CallOptions
  readonly #repeat: 'all' | ReadonlySet<string>
  readonly #keepsConfirmedJobs: boolean
  #freeBytes = KEPT_BYTES_MAX

  constructor(context: BlockContext, { signal, timeoutMs, repeat, keepsConfirmedJobs = false }: Choices) {
    this.#context = context
    this.#call = { signal, timeoutMs }
    this.#repeat = repeat === 'all' ? repeat : new Set(repeat)
    this.#keepsConfirmedJobs = keepsConfirmedJobs
  }

  /** Returns what the run's next generation keeps. For a child, whose step is at `path`, the heir is a new run. */
  async keep(ended: Run, records: ReadonlyMap<string, StepRecord>, path = ''): Promise<KeptKeys> {
    const { generation = 0, keptKeys } = ended.run
    const oldId = path === '' ? undefined : ended.id
    const next = oldId === undefined ? generation + 1 : 0
    if (this.#repeat === 'all') return { generation: next, base: next, steps: {} }
    const before: Omit<KeptKeys, 'generation'> =
      keptKeys?.generation === generation ? keptKeys : { base: generation, steps: {} }
    const inherited = (version: KeyVersion): KeyVersion =>
      oldId === undefined ? version : [version[0], version[1] ?? 0, version[2] ?? oldId]
    const steps = Object.fromEntries(
      Object.entries(before.steps).map(([hash, each]) => [hash, inherited(each)]),
    )
    const repeated = repeatedIn(records, path, this.#repeat)
    const { ends, jobs, children, names } = this.#keepUnreached(before, records, path, this.#repeat)
    for (const name of repeated) steps[hashOf(name)] = [next]
    this.#freeBytes -= sizeOf([ends, jobs, children, names])
    for (const [name, record] of [...records].sort(([, left], [, right]) => left.order - right.order)) {
      const [hash, step] = [hashOf(name), path + name]
      if (repeated.has(name)) {
        this.matched.add(step)
        continue
      }
      const obstacle = await this.#obstacleOf(ended, record)
      if (obstacle !== undefined) this.unprotected.set(step, obstacle)
      if (isGone(record)) steps[hash] = [next]
      else if (record.round) steps[hash] = inherited([generation, record.round])
      if (record.child !== undefined) {
        const child = await this.#keepChild(ended, record.child, step)
        if (child !== undefined) children[hash] = { ...child, name }
        continue
      }
      if (isGone(record) || !mayHaveEffect(name, record)) continue
      if (record.jobs !== undefined) {
        const kept = await this.#keepJobs(ended, record, step)
        if (kept !== undefined) jobs[hash] = kept
      } else if (mustNotRunAgain(record) && !('failed' in record.end!) && this.#fits(record.end, step))
        ends[hash] = record.end!
      if (this.unprotected.has(step)) continue
      this.kept.push(step)
      if (names.length < KEPT_NAMES_MAX) names.push(name)
    }
    return {
      generation: next,
      base: before.base,
      baseId: before.baseId ?? oldId,
      steps,
      ends,
      jobs,
      children,
      names,
    }
  }

  /** Passes on what earlier restarts have kept for the steps that this generation has not reached. */
  #keepUnreached(
    before: Omit<KeptKeys, 'generation'>,
    records: ReadonlyMap<string, StepRecord>,
    path: string,
    repeat: ReadonlySet<string>,
  ) {
    const [ends, jobs, children] = [{ ...before.ends }, { ...before.jobs }, { ...before.children }]
    const repeated = repeatedIn(records, path, repeat)
    const childNames = Object.values(children).flatMap(({ name }) => name ?? [])
    for (const name of [...(before.names ?? []), ...childNames])
      if (repeated.has(name)) this.matched.add(path + name)
    for (const name of [...records.keys(), ...repeated])
      for (const kept of [ends, jobs, children]) delete kept[hashOf(name)]
    const names = (before.names ?? []).filter((name) => !records.has(name) && !repeated.has(name))
    this.kept.push(...names.map((name) => path + name))
    for (const [hash, child] of Object.entries(children)) {
      if (child.name === undefined) continue
      const [inside, none] = [`${path}${child.name}/`, new Map<string, StepRecord>()]
      const steps = { ...child.kept.steps }
      for (const name of repeatedIn(none, inside, repeat)) steps[hashOf(name)] = [0]
      const rest = this.#keepUnreached(child.kept, none, inside, repeat)
      children[hash] = { ...child, kept: { ...child.kept, ...rest, steps } }
    }
    return { ends, jobs, children, names }
  }

  /** Why a new child or new jobs must not start, whatever their keys are. */
  async #obstacleOf(run: Run, record: StepRecord): Promise<string | undefined> {
    const { child, jobs, skipped } = record
    if (jobs && (await hasErasedJobs(this.#context.store, fanOutId(run, jobs), this.#call))) return ERASED_JOB
    // The operator may have done that work by hand, which the compensation of a child does not reverse.
    const mayRemain = child !== undefined || (jobs !== undefined && !isGone(record))
    return skipped === 'step' && mayRemain ? 'an operator has skipped it' : undefined
  }

  async #keepJobs(run: Run, record: StepRecord, step: string): Promise<KeptJobs | undefined> {
    const { queue, count, inputsHash, token, retries = 0 } = record.jobs!
    const ids = { queue, count, inputsHash, token, retries }
    if (!this.#fits(ids, step)) return undefined
    const fanOut = fanOutId(run, record.jobs!)
    if (!(await this.#context.store.get(confirmedKey(fanOut), this.#call)).exists) return ids
    const ends = this.#keepsConfirmedJobs ? await this.#successesOf(fanOut, record) : []
    if (ends.length === 0) this.unprotected.set(step, CONFIRMED_JOBS)
    return ends.length > 0 && this.#fits(ends, step) ? { ...ids, ends } : ids
  }

  async #successesOf(fanOut: FanOutId, { jobs, end }: StepRecord): Promise<IndexedEnd[]> {
    const stored =
      jobs!.outcomes === 'journal'
        ? (end as { readonly result: JobEnd[] }).result
        : await storedOutcomes(this.#context.store, fanOut)
    try {
      const ends = await withLateSuccesses(this.#context, { fanOut, jobs: jobs!, ends: stored }, this.#call)
      return ends.flatMap((each, index) => ('failed' in each ? [] : [[index, each] as const]))
    } catch (error) {
      // Without a role for the queue, the successes are not all known, and the step is reported as unprotected.
      if (hasCode(error, 'forbidden')) return []
      throw error
    }
  }

  async #keepChild(
    parent: Run,
    { saga, id }: Omit<Run, 'run'>,
    step: string,
  ): Promise<{ readonly saga: string; readonly kept: KeptKeys } | undefined> {
    const unprotected = (why: string): undefined => void this.unprotected.set(step, `its child ${why}`)
    try {
      // The steps come first, because a run that still exists afterwards had not lost any.
      const records = await readSteps(this.#context.store, { saga, id }, this.#call)
      const { run } = (await readRuns(this.#context.store, saga, [id], this.#call).next()).value ?? {}
      if (run === undefined || !isChildOf(parent, run)) return unprotected('was removed')
      if (run.endedAt === undefined) return unprotected('has not ended')
      if (run.generation) return unprotected('has continued as new')
      // Dure stores the keys of such a run with its identity, which the new child does not have.
      if (run.isIdReused && [...records.values()].some((each) => !isGone(each) && each.keyUses?.length))
        unprotected('has reused an id')
      const kept = await this.keep({ saga, id, run }, records, `${step}/`)
      return this.#fits([saga, kept.baseId, kept.steps], step) ? { saga, kept } : undefined
    } catch (error) {
      if (!hasCode(error, 'forbidden') && !hasCode(error, 'corrupt')) throw error
      return unprotected('cannot be read')
    }
  }

  #fits(value: unknown, step: string): boolean {
    const sizeBytes = sizeOf(value) + ENTRY_BYTES
    const fits = sizeBytes <= this.#freeBytes
    if (fits) this.#freeBytes -= sizeBytes
    else this.unprotected.set(step, 'its record is too large to keep')
    return fits
  }
}

/** The names in `repeat` below `path`, and the steps that are nested in those. */
export function repeatedIn(
  records: ReadonlyMap<string, StepRecord>,
  path: string,
  repeat: ReadonlySet<string>,
): Set<string> {
  const names = new Set([...repeat].flatMap((step) => (step.startsWith(path) ? step.slice(path.length) : [])))
  const isRepeated = (name: string | undefined): boolean =>
    name !== undefined && (names.has(name) || isRepeated(records.get(name)?.inside))
  return new Set([...names, ...[...records.keys()].filter(isRepeated)])
}

const sizeOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value))
