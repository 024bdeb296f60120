import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../../core/classify-error.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import { confirmedKey, fanOutId } from './fan-out.ts'
import { readRuns } from './find-runs.ts'
import type { KeptKeys, KeyVersion } from './kept-keys.ts'
import { logRange, REPAIR_MARKER, type RunRecord, readStep, type StepRecord, stepOf } from './saga-rows.ts'
import { isChildOf } from './tombstone.ts'

/** Kept results, job ids and children are stored in the run's state, which must fit into one row. */
const KEPT_BYTES_MAX = 256 << 10
/** An allowance for the index and the field names of each entry. */
const ENTRY_BYTES = 100

interface Run {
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
    if (name !== '' && name !== REPAIR_MARKER) steps.set(name, readStep(row, `the step ${name}`))
  }
  return steps
}

/**
 * Whether the effect of a step is known to be gone, because it was compensated or failed with a business error. Any
 * other step may have had its effect, even one without a record. Compensating a fan-out without an `undo` only cancels jobs.
 */
function isGone({ undo, jobs, end = {} }: StepRecord): boolean {
  const isRefused = 'failed' in end && end.failed.listedAs !== undefined
  if (jobs === undefined) return undo === 'done' || isRefused
  return (
    (undo === 'done' && jobs.hasUndo !== false) ||
    (jobs.added === 0 && !jobs.retries) ||
    (isRefused && jobs.count === 1)
  )
}

/** Finds the effects that an ended run and its children have left, for one restart. */
export class RemainingEffects {
  /** The steps whose effects the restart may repeat nevertheless, each with the reason. */
  readonly unprotected: string[] = []
  readonly #store: KeyValueStore
  readonly #call: CallOptions
  #freeBytes = KEPT_BYTES_MAX

  constructor(store: KeyValueStore, { signal, timeoutMs }: CallOptions) {
    this.#store = store
    this.#call = { signal, timeoutMs }
  }

  /** Returns what the run's next generation keeps. For a child, whose step is at `path`, the heir is a new run. */
  async keep(ended: Run, records: ReadonlyMap<string, StepRecord>, path = ''): Promise<KeptKeys> {
    const { generation = 0, keptKeys } = ended.run
    const before: Omit<KeptKeys, 'generation'> =
      keptKeys?.generation === generation ? keptKeys : { base: generation, steps: {} }
    const oldId = path === '' ? undefined : ended.id
    const next = oldId === undefined ? generation + 1 : 0
    const inherited = (version: KeyVersion): KeyVersion =>
      oldId === undefined ? version : [version[0], version[1] ?? 0, version[2] ?? oldId]
    const steps = Object.fromEntries(
      Object.entries(before.steps).map(([hash, each]) => [hash, inherited(each)]),
    )
    const [ends, jobs, children] = [{ ...before.ends }, { ...before.jobs }, { ...before.children }]
    for (const name of records.keys()) for (const kept of [ends, jobs, children]) delete kept[hashOf(name)]
    // What remains belongs to steps that this generation has not reached.
    this.#freeBytes -= sizeOf([ends, jobs, children])
    for (const [name, record] of records) {
      const [hash, step] = [hashOf(name), path + name]
      if (isGone(record)) steps[hash] = [next]
      else if (record.round) steps[hash] = inherited([generation, record.round])
      if (record.child !== undefined) {
        const child = await this.#keepChild(ended, record.child, step)
        if (child !== undefined) children[hash] = child
      } else if (isGone(record)) continue
      else if (record.jobs !== undefined) {
        const { queue, count, inputsHash, token, retries = 0 } = record.jobs
        const kept = { queue, count, inputsHash, token, retries }
        if (this.#fits(kept, step)) jobs[hash] = kept
        if ((await this.#store.get(confirmedKey(fanOutId(ended, record.jobs)), this.#call)).exists)
          this.unprotected.push(`${step} (its jobs were confirmed)`)
      } else if (record.hasConfirmation && !('failed' in record.end!) && this.#fits(record.end, step))
        ends[hash] = record.end!
    }
    return {
      generation: next,
      base: before.base,
      baseId: before.baseId ?? oldId,
      steps,
      ends,
      jobs,
      children,
    }
  }

  async #keepChild(
    parent: Run,
    { saga, id }: Omit<Run, 'run'>,
    step: string,
  ): Promise<{ readonly saga: string; readonly kept: KeptKeys } | undefined> {
    const unprotected = (why: string): undefined => void this.unprotected.push(`${step} (its child ${why})`)
    try {
      // The steps come first, because a run that still exists afterwards had not lost any.
      const records = await readSteps(this.#store, { saga, id }, this.#call)
      const { run } = (await readRuns(this.#store, saga, [id], this.#call).next()).value ?? {}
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
    else this.unprotected.push(`${step} (its record is too large to keep)`)
    return fits
  }
}

const sizeOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value))
