import { ok } from '../client.ts'
import { limit, mix, repeat, retried, stagger } from '../generator/combinators.ts'
import { StallDetector } from '../stall-detector.ts'
import type { Workload } from '../workload.ts'
import { checkFlows } from './check-flows.ts'
import { FlowProcess } from './flow-process.ts'

/**
 * Once the faults are healed, the run counts as stalled if no saga or job ends for this long. It exceeds the lease of a
 * dead process.
 */
const END_MS_MAX = 40_000
/** The mean interval between calls. Each call causes many commits. */
const MEAN_MS = 200
/** The number of test clients that also run saga and job workers. */
const WORKING = 3

/**
 * A workload in which sagas fan out to jobs, and a looping saga uses continue-as-new while messages arrive. Meanwhile
 * processes die or close their workers.
 */
export const flows: Workload = {
  name: 'flows',
  description: 'sagas that fan out to jobs or continue as new, in processes that die',
  plan({ prefix }) {
    let count = 0
    let numbers = 0
    const stall = new StallDetector(END_MS_MAX)
    const start = repeat(() => ({ f: 'start', value: count++ }))
    const cancel = repeat(() => ({ f: 'cancel', value: Math.max(0, count - 1) }))
    const tell = repeat(() => ({ f: 'tell', value: numbers++ }))
    const die = repeat(() => ({ f: 'die', value: null }))
    const deploy = repeat(() => ({ f: 'deploy', value: null }))
    return {
      load: stagger(
        MEAN_MS,
        mix([...Array(4).fill(start), ...Array(6).fill(tell), cancel, die, die, deploy]),
      ),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'end', value: null })),
        ),
      ),
      atLeast: { start: 3, tell: 5 },
      open(context) {
        const place = prefix.replaceAll('/', '-')
        let living = new FlowProcess(context, place)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'die' || f === 'deploy') {
              const old = living
              living = new FlowProcess(context, place)
              await (f === 'die' ? old.die() : old.close())
              return ok(null)
            }
            if (context.worker < WORKING || f === 'end') await living.work()
            switch (f) {
              case 'start':
                await living.start(value as number, timeoutMs)
                return ok(value)
              case 'cancel':
                return ok([value, await living.cancel(value as number, timeoutMs)])
              case 'tell':
                await living.tell(value as number, timeoutMs)
                return ok(value)
              default:
                return ok(
                  await living.ended(timeoutMs, numbers, (left) =>
                    stall.isReached(left, context.runtime.clock.monotonicMs()),
                  ),
                )
            }
          },
          close: () => living.close(),
        }
      },
      check: (history) => checkFlows(history),
    }
  },
}
