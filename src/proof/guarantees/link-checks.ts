/**
 * Checks for keyspaces that two clusters replicate to each other. The clusters assign versions independently, so these
 * checks compare values instead.
 */
import type { HistoryEvent, HistoryValue } from '../verify/history/event.ts'
import { convergenceLoad } from '../workloads/leaderless/convergence.ts'
import { checkLinked } from '../workloads/links/check-linked.ts'
import type { Workload } from '../workloads/workload.ts'

const bare = (value: HistoryValue): HistoryValue => (value instanceof Map ? value.get('value') : value)

export const checkedByValues = (workload: Workload): Workload => ({
  ...workload,
  plan(options) {
    const plan = workload.plan(options)
    return {
      ...plan,
      check: (history) =>
        plan.check({
          ...history,
          events: history.events.map((event) => ({ ...event, value: bare(event.value) })),
        }),
    }
  },
})

/**
 * Checks that no write is lost when two clusters replicate a keyspace to each other. It runs the operations of the
 * `convergence` workload, and fails if a key ends with a value that some client had seen and then overwritten.
 */
export const durableOverLink: Workload = {
  ...convergenceLoad,
  plan(options) {
    const plan = convergenceLoad.plan(options)
    const sides = new Map<HistoryEvent['process'], number>()
    return {
      ...plan,
      open(context) {
        sides.set(context.process, context.worker % 2)
        return plan.open(context)
      },
      check(history) {
        const ends = new Map<string, HistoryValue[]>()
        const events = history.events.map((event): HistoryEvent => {
          const [side, key, value] = [sides.get(event.process)!, `${event.key}`, bare(event.value)]
          if (event.type !== 'ok') return { ...event, value: [side, key, value] }
          if (event.f === 'final') ends.set(key, (ends.get(key) ?? [value, value]).with(side, value))
          return { ...event, value }
        })
        const last = events.at(-1)!
        for (const type of ['invoke', 'ok'] as const)
          events.push({
            ...last,
            index: events.length,
            process: sides.size + options.workers,
            type,
            f: 'drain',
            value: ends,
          })
        return checkLinked({ ...history, events })
      },
    }
  },
}
