import type { Job } from '../../../src/blocks/queue/job-handler.ts'
import { type Attempt, addEffect, handle, never, type Work } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import type { JobBehaviour } from './generator.ts'

const TOO_MUCH = 'x'.repeat(1_100_000)

export function handleJob(
  world: World,
  process: Process,
  work: Work & { readonly behaviour: JobBehaviour },
  job: Job<number>,
  result: string,
  externalEffect?: (attempt: Attempt) => void,
): Promise<string> {
  const { dure } = process
  const { quirk, confirms } = work.behaviour
  return handle(world, process, work, job, async (attempt) => {
    if (quirk === 'snoozes once' && work.attempts.length === 1) {
      attempt.isSnoozed = true
      job.snooze(700)
    }
    if (quirk === 'reports progress') await job.report(job.attempt)
    if (quirk === 'crashes its worker') {
      world.crash(process, work.name)
      return never()
    }
    if (!confirms) {
      externalEffect?.(attempt)
      return quirk === 'returns too much' ? TOO_MUCH : result
    }
    await dure.transact(async (tx) => {
      await addEffect(dure, tx, work.name)
      tx.confirm(job, { result })
      attempt.confirmed = world.log(`${work.name} confirms`)
    })
    if (quirk === 'crashes after confirming') world.crash(process)
    // Leaves time for a crash between the confirmation and the return.
    await new Promise<void>((resolve) => process.connection.runtime.timer(200, resolve))
    return result
  })
}
