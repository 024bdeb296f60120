import { hostname } from 'node:os'
import { IndexedSet } from '../../foundation/collections/indexed-set.ts'
import type { Logger } from '../../foundation/logger.ts'
import type { LagProbe } from '../event-loop-share.ts'
import type { Runtime } from '../runtime.ts'
import { nodeClock } from './node-clock.ts'
import { nodeFetch } from './node-fetch.ts'
import { NodeRandom } from './node-random.ts'
import { NodeTimer } from './node-timer.ts'
import { stderrLogger } from './stderr-logger.ts'
import { deferIfBusy } from './time-slices.ts'
import { watchUnhandled } from './watch-unhandled.ts'

const timers = new IndexedSet<NodeTimer>()

// The functions are captured, so that an application's fake timers do not look like a blocked event loop.
const captured = { setTimeout, clearTimeout }

const lagProbe: LagProbe = {
  clock: { monotonicMs: performance.now.bind(performance) },
  timer(delayMs, fire) {
    const timeout = captured.setTimeout(fire, delayMs).unref()
    return { cancel: () => captured.clearTimeout(timeout) }
  },
}

/**
 * The parts of the Node runtime that queues, locks and similar features need: clock, timers, random numbers and HTTP.
 */
export const nodeTime: Pick<Runtime, 'clock' | 'random' | 'soon' | 'timer'> & {
  readonly name: string
  readonly logger: Logger
  readonly deferIfBusy: typeof deferIfBusy
  readonly lagProbe: LagProbe
  readonly fetch: typeof nodeFetch
  readonly watchUnhandled: typeof watchUnhandled
  readonly statisticsTimer: Runtime['timer']
} = {
  name: `${hostname()} (process ${process.pid})`,
  logger: stderrLogger(),
  clock: nodeClock,
  random: new NodeRandom(),
  timer: (delayMs, fire) => new NodeTimer(delayMs, fire, timers),
  soon: (run, isQuiet) => void (isQuiet ? process.nextTick(run) : setImmediate(run)),
  deferIfBusy,
  lagProbe,
  fetch: nodeFetch,
  watchUnhandled,
  statisticsTimer(delayMs, fire) {
    const timeout = setTimeout(fire, delayMs).unref()
    return { cancel: () => clearTimeout(timeout) }
  },
}
