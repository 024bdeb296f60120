import { ok } from '../client.ts'
import { limit, mix, repeat, retried, stagger } from '../generator/combinators.ts'
import { StallDetector } from '../stall-detector.ts'
import type { Workload } from '../workload.ts'
import { checkJobControl } from './check-job-control.ts'
import { ControlProcess, type FirstDueTimes } from './control-process.ts'

/** The mean time between two calls. Most of them cause a job, which takes several commits. */
const MEAN_MS = 40
/** Each cancellation targets one of the `RECENT_JOBS` most recently added jobs, which are likely to be running. */
const RECENT_JOBS = 3
/**
 * After the faults are healed, the run counts as stalled if no job ends for this long. It exceeds the lease of a dead
 * process.
 */
const STALL_MS_MAX = 45_000

/**
 * A workload in which cancellations, timeouts and shutdowns race with a handler that completes its job (`tx.confirm`),
 * and debounced adds race with a job that is starting. Each client is a process that also runs workers, and
 * occasionally dies.
 */
export const jobControl: Workload = {
  name: 'job-control',
  description: 'cancels, times out, releases and debounces jobs; exactly one side wins each race',
  plan: ({ prefix }) => planOf(prefix, false),
}

/**
 * The `job-control` workload with most jobs claimed through the pull API, under leases that expire while their handlers
 * run.
 */
export const remoteJobs: Workload = {
  name: 'remote-jobs',
  description: 'races remote workers and their leases against library workers and cancellations',
  plan: ({ prefix }) => planOf(prefix, true),
}

function planOf(prefix: string, hasRemoteWorkers: boolean): ReturnType<Workload['plan']> {
  let [jobs, cancellations, changes, probes] = [0, 0, 0, 0]
  const stall = new StallDetector(STALL_MS_MAX)
  const dueTimes: FirstDueTimes = new Map()
  const add = repeat(() => ({ f: 'add', value: jobs++ }))
  const cancel = repeat(() => ({
    f: 'cancel',
    value: Math.max(0, jobs - 1 - (cancellations++ % RECENT_JOBS)),
  }))
  const debounce = repeat(() => ({ f: 'debounce', value: changes++ }))
  const shutdown = repeat(() => ({ f: 'shutdown', value: probes++ }))
  const [restart, die, drain] = ['restart', 'die', 'drain'].map((f) => repeat(() => ({ f, value: null })))
  const common = Array(5).fill([add, add, cancel, debounce, debounce, debounce]).flat()
  return {
    load: stagger(MEAN_MS, mix([...common, shutdown, shutdown, restart!, restart!, die!])),
    finalReads: retried(limit(1, drain!)),
    atLeast: { add: 10, cancel: 3, debounce: 10 },
    open(context) {
      const { clock } = context.runtime
      const place = prefix.replaceAll('/', '-')
      let living = new ControlProcess(context, place, hasRemoteWorkers)
      return {
        async invoke({ f, value }, { timeoutMs }) {
          if (f === 'die') {
            const dead = living
            living = new ControlProcess(context, place, hasRemoteWorkers)
            await dead.die()
            return ok(null)
          }
          living.work()
          const number = value as number
          switch (f) {
            case 'drain':
              return ok(
                await living.drained(timeoutMs, dueTimes, (left) =>
                  stall.isReached(left, clock.monotonicMs()),
                ),
              )
            case 'cancel':
              return ok(await living.cancel(number, timeoutMs))
            case 'shutdown':
              return ok((await living.probeShutdown(number, timeoutMs)) ?? 'inconclusive')
            case 'restart':
              living.restart()
              return ok(null)
            default:
              await (f === 'add' ? living.add(number, timeoutMs) : living.debounce(number, timeoutMs))
              return ok(value)
          }
        },
        close: () => living.close(),
      }
    },
    check: (history) => checkJobControl(history),
  }
}
