import { type JobOptions, jobNames } from '../../../src/blocks/queue/job-options.ts'
import type { PerJobOptions } from '../../../src/blocks/queue/queue-options.ts'
import type { World } from '../harness/world.ts'
import type { Operation, Setup } from './generator.ts'
import type { Job } from './history.ts'

export type Add = Extract<Operation, { kind: 'add' }> & Setup['usual']

const DEDUPLICATING: readonly string[] = ['idempotencyKey', 'uniqueKey', 'debounce']

/** Leaves out the combinations that `add` refuses. */
export function validOptions(world: World, { options, debounce, uniqueKey }: Add): JobOptions {
  const { delayMs, runAt, expiresInMs, idempotencyKey, ...always } = options
  if (debounce) return { ...always, debounce: { key: 'd', delayMs: 2_000, ...debounce } }
  const rest = { ...always, expiresInMs, ...(idempotencyKey ? { idempotencyKey } : { uniqueKey }) }
  if (runAt !== undefined) return { ...rest, runAt: Date.now() + Number(runAt) }
  return { ...rest, delayMs: delayMs && world.shortened(delayMs) }
}

/** The options of one job of an add. */
export function optionsAt({ call }: Add, options: JobOptions, at: number): JobOptions {
  if (call === 'addMany with functions' && at % 3 === 1) return {}
  const { idempotencyKey, uniqueKey } = options
  return {
    ...options,
    // Descending, so that the order of the ids is not the order of the jobs.
    idempotencyKey: idempotencyKey && `${idempotencyKey}${9 - at}`,
    // Keys repeat within a call.
    uniqueKey: uniqueKey && `${uniqueKey}${at % 4}`,
  }
}

/** The options with which `addMany` gives each of these jobs its own. */
export function optionsOfMany({ call }: Add, jobs: readonly Job[]): PerJobOptions<number> {
  const entries = (Object.keys(jobNames) as (keyof JobOptions)[]).map((name) => {
    const ofJob = (number: number) => jobs.find((job) => job.number === number)!.options[name]
    const shared = jobs[0]!.options[name]
    const isFunction = call === 'addMany with functions' || (shared && DEDUPLICATING.includes(name))
    return [name, isFunction ? ofJob : shared]
  })
  return Object.fromEntries(entries)
}
