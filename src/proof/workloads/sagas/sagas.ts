import { ok } from '../client.ts'
import { limit, mix, repeat, retried, stagger } from '../generator/combinators.ts'
import type { Asking } from '../generator/generator.ts'
import { StallDetector } from '../stall-detector.ts'
import type { Workload } from '../workload.ts'
import { checkSagas } from './check-sagas.ts'
import { SagaProcess } from './saga-process.ts'

/**
 * After the faults are healed, the run counts as stalled if no saga ends for this long. It exceeds the sagas' sleeps,
 * and the lease of a dead process.
 */
const END_MS_MAX = 30_000
/** The mean time between two calls. Most start a saga, which takes many commits. */
const MEAN_MS = 150
const LISTS = 3
/** The number of clients that also run a worker. */
const WORKING = 3

/**
 * Starts sagas with and without keys, cancels them, and sends them messages. Each client is a process that occasionally
 * dies. In the end, each saga must have all of its effects, or have compensated all of them.
 */
export const sagas: Workload = {
  name: 'sagas',
  description: 'sagas in processes that die; each has all of its effects, or all are compensated in order',
  plan({ prefix }) {
    let count = 0
    let numbers = 0
    const standstill = new StallDetector(END_MS_MAX)
    const start = repeat(() => ({ f: 'start', value: count++ }))
    // Picks one of the latest sagas, which are probably still running.
    const recent = ({ random }: Asking) => Math.max(0, count - 1 - random.integer(0, 4))
    const cancel = repeat((asking) => ({ f: 'cancel', value: recent(asking) }))
    const tell = repeat(() => ({ f: 'tell', value: numbers++ }))
    const die = repeat(() => ({ f: 'die', value: null }))
    return {
      load: stagger(MEAN_MS, mix([...Array(8).fill(start), cancel, cancel, tell, tell, tell, die, die])),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'end', value: null })),
        ),
      ),
      atLeast: { start: 10, cancel: 1, tell: 3 },
      open(context) {
        const place = prefix.replaceAll('/', '-')
        let living = new SagaProcess(context, place)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'die') {
              const dead = living
              living = new SagaProcess(context, place)
              await dead.die()
              return ok(null)
            }
            if (context.worker < WORKING) living.work()
            switch (f) {
              case 'start':
                await living.start(value as number, timeoutMs)
                return ok(value)
              case 'cancel':
                return ok([value, await living.cancel(value as number, timeoutMs)])
              case 'tell':
                await living.tell((value as number) % LISTS, value as number, timeoutMs)
                return ok(value)
              default: {
                const { clock } = context.runtime
                return ok(
                  await living.ended(timeoutMs, (left) => standstill.isReached(left, clock.monotonicMs())),
                )
              }
            }
          },
          close: () => living.close(),
        }
      },
      check: (history) => checkSagas(history),
    }
  },
}
