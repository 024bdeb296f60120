import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { readConcurrently } from '../../core/rows/read-concurrently.ts'
import { readChild } from './child-messages.ts'
import { ERASED_JOB, hasErasedJobs } from './erased-jobs.ts'
import { confirmedKey, fanOutId } from './fan-out.ts'
import { CONFIRMED_JOBS, type Run, repeatedIn } from './remaining-effects.ts'
import type { StepRecord } from './saga-rows.ts'

interface Search {
  readonly store: KeyValueStore
  /** The step that the operator has asked to repeat. That covers its confirmed effects, but not erased work. */
  readonly from: string
  readonly repeat: ReadonlySet<string>
}

type Steps = ReadonlyMap<string, StepRecord>

/**
 * Finds the steps that `retry({ from })` may not repeat without consent, each with the reason: no key deduplicates a
 * confirmed effect, and only an undo reverses it. A step of a child is `call/step`.
 */
export async function findLastingEffects(
  search: Search,
  run: Run,
  steps: Steps,
  { path = '', isChosen = false } = {},
): Promise<string[]> {
  const { store, from, repeat } = search
  const accepted = repeatedIn(steps, path, repeat)
  const chosen = repeatedIn(steps, path, new Set([from]))
  const find = async ([name, record]: readonly [string, StepRecord]): Promise<string[]> => {
    const step = path + name
    const isAskedFor = isChosen || chosen.has(name)
    const { child, jobs, hasConfirmation, undo } = record
    if (accepted.has(name)) return []
    if (child !== undefined) {
      const found = await readChild(store, run, record)
      if (found === undefined) return []
      if (typeof found === 'object')
        return findLastingEffects(search, found, found.steps, { path: `${step}/`, isChosen: isAskedFor })
      return isAskedFor && found !== 'was removed' ? [] : [`${step} (its child ${found})`]
    }
    if (jobs === undefined) return hasConfirmation && !undo && !isAskedFor ? [`${step} (confirmed)`] : []
    const fanOut = fanOutId(run, jobs)
    if (await hasErasedJobs(store, fanOut)) return [`${step} (${ERASED_JOB})`]
    if (jobs.hasUndo === true || isAskedFor) return []
    return (await store.get(confirmedKey(fanOut))).exists ? [`${step} (${CONFIRMED_JOBS})`] : []
  }
  const ordered = [...steps].sort(([, left], [, right]) => left.order - right.order)
  return (await Array.fromAsync(readConcurrently(ordered, find))).flat()
}
