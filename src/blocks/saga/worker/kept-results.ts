import { hashOf } from '../../queue/keys/group-rows.ts'
import type { Journal } from '../storage/journal.ts'
import { dryRun, type Replayer } from './replay.ts'

/**
 * Replays the journal from before a restart, and returns why the new generation must not begin, if the code has changed.
 * Results are kept by the names of their steps, so a renamed step would have its effect again.
 */
export async function findUnusedResult(replayer: Replayer, stale: Journal): Promise<string | undefined> {
  const { phase, frontier, generation, keptKeys } = stale.run
  const isAccepted = frontier?.isWaived && frontier.generation === generation
  if (isAccepted || phase !== 'running' || stale.inbox.cancel !== undefined) return undefined
  const { ends = {}, jobs = {} } = keptKeys!
  const kept = [...stale.steps]
    .filter(([name, { inside }]) => !inside && (ends[hashOf(name)] ?? jobs[hashOf(name)]?.ends))
    .map(([name]) => name)
  const unused = await dryRun(
    replayer,
    stale.withSteps((record) => record),
    ({ compensations }) => kept.find((name) => !compensations.has(name)),
  )
  return (
    unused &&
    `the restart has kept the result of the step ${unused}, but the function no longer calls it, or first calls a new step, which may repeat its effect: roll back, or use retry({ acceptChanges: true })`
  )
}
