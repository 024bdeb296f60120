import { pause } from '../../src/proof/clusters/wait-for.ts'
import { JOB, type JobQueues } from '../contenders/job-queues.ts'
import { machineTimeMs } from './counting-worker.ts'
import { Draw } from './keys.ts'
import type { ArrivalLoad } from './load.ts'

interface Arrival {
  /** The time since the start of the load. */
  readonly atMs: number
  readonly queue: string
}

/**
 * The arrivals of a Poisson process, in order. Given their number, their times are independent and uniform. Fixing
 * that number keeps chance out of the share of periodic work that falls to each job.
 */
export function drawArrivals({ queues, jobs, durationMs, seed }: ArrivalLoad): Arrival[] {
  const draw = new Draw(seed)
  return Array.from({ length: jobs }, () => ({
    atMs: draw.below(1_000 * durationMs) / 1_000,
    queue: queues[draw.below(queues.length)]!,
  })).sort((one, other) => one.atMs - other.atMs)
}

/** Adds each job at its time, without waiting for the earlier calls, so that a slow library does not lower the load. */
export async function addArrivals(queues: Pick<JobQueues, 'add'>, load: ArrivalLoad): Promise<void> {
  const startMs = machineTimeMs()
  const pauseUntil = async (atMs: number): Promise<void> => {
    const leftMs = startMs + atMs - machineTimeMs()
    if (leftMs > 0) await pause(leftMs)
  }
  const calls: Promise<unknown>[] = []
  const errors: unknown[] = []
  for (const { atMs, queue } of drawArrivals(load)) {
    await pauseUntil(atMs)
    const data = load.isMeasured ? { ...JOB, addedMs: machineTimeMs() } : JOB
    calls.push(queues.add(queue, data).catch((error: unknown) => errors.push(error)))
  }
  await Promise.all([...calls, pauseUntil(load.durationMs)])
  if (errors.length > 0) throw errors[0]
}
