import { ok } from '../client.ts'
import { eachWorker, limit, mix, repeat, retried, stagger } from '../generator/combinators.ts'
import type { Asking } from '../generator/generator.ts'
import { StallDetector } from '../stall-detector.ts'
import type { Workload } from '../workload.ts'
import { checkReservations } from './check-reservations.ts'
import { FlakyHttp } from './flaky-http.ts'
import { ReservingProcess } from './reserving-process.ts'

/**
 * After the faults are healed, the run counts as stalled if no reservation ends for this long. Requests may still be
 * lost then, and are retried with backoff.
 */
const END_MS_MAX = 30_000
/**
 * The mean interval between calls. It is long because calls are expensive: each starts a saga that receives several
 * messages, and each message makes all workers poll.
 */
const MEAN_MS = 250
/**
 * The number of clients that make reservations and run the services. It is limited because each change to a saga wakes
 * the workers of all these clients.
 */
const RESERVING = 6
/** The timeout of a reservation. Some handlers exceed it. */
const RESERVE_MS = 2_000

/**
 * Try-confirm-cancel: several services hold resources, and all confirm or all cancel. Requests are delayed, duplicated
 * or lost, and processes die. In the end, no hold may remain.
 */
export const reservations: Workload = {
  name: 'reservations',
  description: 'try-confirm-cancel across services over HTTP; all of them confirm, or all cancel',
  plan({ prefix }) {
    const http = new FlakyHttp()
    let count = 0
    const standstill = new StallDetector(END_MS_MAX)
    const reserve = repeat(() => ({ f: 'reserve', value: count++ }))
    // Repeats one of the latest reservations, which may still be in progress.
    const again = repeat(({ random }: Asking) => ({
      f: 'reserve',
      value: Math.max(0, count - 1 - random.integer(0, 4)),
    }))
    const die = repeat(() => ({ f: 'die', value: null }))
    const calls = mix([...Array(8).fill(reserve), again, die])
    return {
      load: stagger(
        MEAN_MS,
        eachWorker((worker) => (worker < RESERVING ? calls : limit(0, calls))),
      ),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'end', value: null })),
        ),
      ),
      atLeast: { reserve: 2 },
      open(context) {
        const place = prefix.replaceAll('/', '-')
        let living = new ReservingProcess(context, place, http)
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'die') {
              const dead = living
              living = new ReservingProcess(context, place, http)
              await dead.die()
              return ok(null)
            }
            if (f === 'reserve') {
              const isReserved = await living.reserve(value as number, RESERVE_MS)
              return ok([value, isReserved])
            }
            const { clock } = context.runtime
            return ok(
              await living.ended(timeoutMs, (left) => standstill.isReached(left, clock.monotonicMs())),
            )
          },
          close: () => living.close(),
        }
      },
      check: (history) => checkReservations(history),
    }
  },
}
