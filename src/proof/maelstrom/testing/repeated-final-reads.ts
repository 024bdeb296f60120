import type { HistoryEvent } from '../../verify/history/event.ts'
import { type Asking, type Draw, done, wait } from '../../workloads/generator/generator.ts'
import type { MaelstromHooks } from '../run/run-maelstrom-test.ts'
import { FinalReads } from '../workloads/final-reads.ts'
import type { MaelstromPlan, MaelstromWorkload } from '../workloads/maelstrom-workload.ts'

/** The delay before each further round. Their sum stays below the runner's limit of a minute for final reads. */
const DELAYS_MS = [2_000, 8_000, 40_000]
const POLL_MS = 20

/**
 * Returns the workload and the hooks for one run that repeats its final reads until the nodes have converged. Gossip
 * promises no time, and a busy machine can stall a node for the whole of a short wait.
 *
 * The load is not repeated, so a lost write is missing in every round. The last round counts as the final reads, and
 * the earlier ones stay in the history as ordinary reads.
 */
export function withRepeatedFinalReads(workload: MaelstromWorkload): {
  readonly workload: MaelstromWorkload
  readonly hooks: MaelstromHooks
} {
  if (!workload.readsEachNode) return { workload, hooks: {} }
  const events: HistoryEvent[] = []
  return {
    workload: { ...workload, plan: (options) => inRounds(workload.plan(options), options.nodes, events) },
    hooks: { onEvent: (event) => events.push(event) },
  }
}

function inRounds(
  plan: MaelstromPlan,
  nodes: readonly string[],
  events: readonly HistoryEvent[],
): MaelstromPlan {
  const delaysMs = [...DELAYS_MS]
  let reads = new FinalReads(nodes)
  let finalFrom: number | undefined
  /** Undefined during a round. */
  let nextRoundMs: number | undefined = 0
  let isOver = false

  const hasConverged = (): boolean =>
    reads.unfinished === undefined &&
    plan.check({ origin: 'dure', events }, { finalFrom }).verdict === 'valid'
  const finishedWorkers = new Set<number>()

  function next(asking: Asking): Draw {
    const { nowMs, worker, workers } = asking
    if (isOver) return done
    if (nextRoundMs !== undefined) {
      if (nowMs < nextRoundMs) return wait(Math.ceil(nextRoundMs - nowMs))
      nextRoundMs = undefined
      reads = new FinalReads(nodes)
      finalFrom = events.length
      finishedWorkers.clear()
    }
    const draw = finishedWorkers.has(worker) ? done : reads.generator.next(asking)
    if (draw.kind !== 'done') return draw
    finishedWorkers.add(worker)
    if (finishedWorkers.size === workers) {
      const delayMs = delaysMs.shift()
      if (delayMs === undefined || hasConverged()) isOver = true
      else nextRoundMs = nowMs + delayMs
    }
    return wait(POLL_MS)
  }

  return {
    ...plan,
    finalReads: { next },
    open(call, node, worker) {
      const client = plan.open(call, node, worker)
      return {
        ...client,
        async invoke(request, options) {
          const answer = await client.invoke(request, options)
          if (answer.type === 'ok') reads.answered(node)
          return answer
        },
      }
    },
    check: (history, options) => plan.check(history, { ...options, finalFrom }),
    unfinished: () => reads.unfinished,
  }
}
