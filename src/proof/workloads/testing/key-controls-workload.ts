import { AnomalyList, conclude } from '../../verify/checks/anomaly-list.ts'
import { operationsOf, spentOn } from '../../verify/checks/client-operations.ts'
import { ok } from '../client.ts'
import { limit, mix, repeat, retried, stagger } from '../generator/combinators.ts'
import { StallDetector } from '../stall-detector.ts'
import type { Workload } from '../workload.ts'
import { ANOMALIES, type Finding, type Observations, TenantProcess } from './tenant-process.ts'

/** The mean time between two calls. Each makes several changes, and adds several jobs. */
const MEAN_MS = 150
/** After the faults are healed, the run counts as stalled if no job ends for this long. It exceeds a lease. */
const STALL_MS_MAX = 30_000

/**
 * A workload in which each call gives a busy key a limit, pauses it and resumes it. Each client also runs workers, and
 * occasionally dies. The clients share their observations in memory, so the workload is not in the catalogue.
 */
export const keyControls: Workload = {
  name: 'key-controls',
  description: 'limits, pauses and resumes keys while their jobs run; no job is claimed against a change',
  plan({ prefix }) {
    let tenants = 0
    const stall = new StallDetector(STALL_MS_MAX)
    const seen: Observations = { paused: new Set(), added: new Set(), handled: new Set(), findings: [] }
    const control = repeat(() => ({ f: 'control', value: tenants++ }))
    const [die, drain] = ['die', 'drain'].map((f) => repeat(() => ({ f, value: null })))
    return {
      load: stagger(MEAN_MS, mix([...Array(9).fill(control), die!])),
      finalReads: retried(limit(1, drain!)),
      atLeast: { control: 3 },
      open(context) {
        const { clock } = context.runtime
        const start = () => new TenantProcess(context, prefix.replaceAll('/', '-'), seen)
        let living = start()
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'die') {
              const dead = living
              living = start()
              await dead.die()
              return ok(null)
            }
            living.work()
            if (f === 'drain')
              return ok(await living.drained(timeoutMs, (left) => stall.isReached(left, clock.monotonicMs())))
            await living.control(`tenant ${value}`, timeoutMs)
            return ok(value)
          },
          close: () => living.close(),
        }
      },
      check(history) {
        const anomalies = new AnomalyList(ANOMALIES, {})
        const drain = operationsOf(history, ['drain']).find(({ outcome }) => outcome === 'ok')
        for (const [name, explanation] of (drain?.answer ?? []) as readonly Finding[])
          anomalies.add(name, () => ({ explanation, events: [drain!.call] }))
        return conclude(anomalies, {
          subject: 'The queue',
          unknown: drain === undefined ? 'The final state of the queue could not be read.' : undefined,
          valid: 'Every job ran, and none against the limit or the pause of its key.',
          spent: spentOn(history.events.length, 0),
        })
      },
    }
  },
}
