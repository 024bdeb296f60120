import { ok } from '../client.ts'
import { limit, mix, repeat, retried, stagger } from '../generator/combinators.ts'
import { StallDetector } from '../stall-detector.ts'
import type { Workload } from '../workload.ts'
import { checkConversations } from './check-conversations.ts'
import { ConversationProcess } from './conversation-process.ts'

/** After the faults are healed, the run counts as stalled if no saga ends for this long. Each may have a backlog. */
const END_MS_MAX = 45_000
const MEAN_MS = 300
/** The number of clients that also run a worker. */
const WORKING = 3

/**
 * Asks sagas questions, which a message loop answers beside a timer, with a step that is retried by time. Each client is a
 * process that occasionally dies.
 */
export const conversations: Workload = {
  name: 'conversations',
  description:
    'questions to sagas in processes that die; each gets one reply, and replays keep the order of events',
  plan({ prefix }) {
    let count = 0
    const standstill = new StallDetector(END_MS_MAX)
    const ask = repeat(() => ({ f: 'ask', value: count++ }))
    const die = repeat(() => ({ f: 'die', value: null }))
    const end = repeat(() => ({ f: 'end', value: null }))
    return {
      load: stagger(MEAN_MS, mix([...Array(5).fill(ask), die])),
      finalReads: retried(limit(1, end)),
      atLeast: { ask: 5 },
      open(context) {
        const place = prefix.replaceAll('/', '-')
        let living = new ConversationProcess(context, place)
        const isLate = (left: number): boolean =>
          standstill.isReached(left, context.runtime.clock.monotonicMs())
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'die') {
              const dead = living
              living = new ConversationProcess(context, place)
              await dead.die()
              return ok(null)
            }
            if (context.worker < WORKING || f === 'end') living.work()
            return ok(
              await (f === 'ask' ? living.ask(value as number, timeoutMs) : living.ended(timeoutMs, isLate)),
            )
          },
          close: () => living.close(),
        }
      },
      check: (history) => checkConversations(history),
    }
  },
}
