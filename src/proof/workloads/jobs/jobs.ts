import { ok } from '../client.ts'
import { limit, mix, repeat, retried, stagger } from '../generator/combinators.ts'
import { StallDetector } from '../stall-detector.ts'
import type { Workload } from '../workload.ts'
import { checkJobs } from './check-jobs.ts'
import { FAILING_JOBS } from './failing-jobs.ts'
import { JobProcess, SEQUENCE_LENGTH } from './job-process.ts'

/** This many consecutive calls add a job with the same idempotency key, usually from different clients. */
const REPETITIONS = 3
/** The mean time between two calls. Each adds a job, which takes several commits and leaves some rows. */
const MEAN_MS = 45
/**
 * After the faults are healed, the run counts as stalled if no job ends for this long. It exceeds the lease of a dead
 * process.
 */
const STALL_MS_MAX = 30_000

/**
 * A workload that adds jobs in five ways: on their own, in a transaction with a state change, repeatedly with one
 * idempotency key, with a unique key, and in sequences that must stay in order. Each client also runs workers, and
 * occasionally crashes. In the end, every job must be done or dead-lettered, no key may have exceeded its limit, and every
 * unique key must be free. In another queue, all jobs fail, and none may repeat its last attempt.
 */
export const jobs: Workload = {
  name: 'jobs',
  description: 'adds and runs jobs in processes that die; each is completed, and confirmed once',
  plan({ prefix }) {
    let count = 0
    let repeated = 0
    let floods = 0
    let failing = 0
    const stall = new StallDetector(STALL_MS_MAX)
    const add = repeat(() => ({ f: 'add', value: count++ }))
    const change = repeat(() => ({ f: 'change', value: count++ }))
    const once = repeat(() => ({ f: 'once', value: -1 - Math.floor(repeated++ / REPETITIONS) }))
    const sequence = repeat(() => ({ f: 'sequence', value: (count += SEQUENCE_LENGTH) - SEQUENCE_LENGTH }))
    const unique = repeat(() => ({ f: 'unique', value: count++ }))
    const fail = repeat(() => ({ f: 'fail', value: FAILING_JOBS * failing++ }))
    const flood = repeat(() => ({ f: 'flood', value: floods++ }))
    const die = repeat(() => ({ f: 'die', value: null }))
    const calls = [
      ...Array(11).fill([add, change, once, unique]).flat(),
      sequence,
      sequence,
      fail,
      flood,
      die,
      die,
    ]
    return {
      load: stagger(MEAN_MS, mix(calls)),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: { add: 10, change: 10, once: 10, unique: 10, sequence: 1 },
      open(context) {
        const { clock } = context.runtime
        const place = prefix.replaceAll('/', '-')
        let living = new JobProcess(context, place)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'die') {
              const dead = living
              living = new JobProcess(context, place)
              await dead.die()
              return ok(null)
            }
            living.work()
            switch (f) {
              case 'drain':
                return ok(
                  await living.drained(timeoutMs, (left) => stall.isReached(left, clock.monotonicMs())),
                )
              case 'flood':
                return ok((await living.probeFairness(value as number, timeoutMs)) ?? 'inconclusive')
              case 'unique':
                return ok(await living.addUnique(value as number, timeoutMs))
              case 'fail':
                await living.failing.add(value as number, timeoutMs)
                return ok(value)
              case 'sequence':
                await living.addSequence(value as number, timeoutMs)
                return ok(value)
              default:
                await living.add(f, value as number, timeoutMs)
                return ok(value)
            }
          },
          close: () => living.close(),
        }
      },
      check: (history) => checkJobs(history),
    }
  },
}
