import { createKeyspace } from '../../blocks/keyspace/create-keyspace.ts'
import { keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { runWorkloadSeed } from '../simulation/run-seed.ts'
import { scenarioDefaults } from '../simulation/scenario-options.ts'
import type { Verdict } from '../verify/verdict/verdict.ts'
import { PREPARE_TIMEOUT_MS, type Workload } from '../workloads/workload.ts'
import type { KeyspaceKind } from './kinds.ts'
import { type Level, type LevelName, levels } from './levels.ts'
import { runLinkedSeed } from './run-linked-seed.ts'

/** One workload on one kind of keyspace, under the faults of one seed. */
export interface Trial {
  readonly kind: KeyspaceKind
  readonly level: LevelName
  readonly seed: number
}

export interface Finding {
  /**
   * `kept`: the guarantee held. `broken`: the workload's check found an anomaly. `refused`: the keyspace does not
   * support the workload's operations. `failed`: the cluster violated an invariant or did not recover, which is a bug
   * in any kind of keyspace. `undecided`: the run had too few faults or responses, or the check exceeded its budget.
   */
  readonly outcome: 'kept' | 'broken' | 'refused' | 'failed' | 'undecided'
  /** The name of the anomaly or invariant, or the message of the refusal. */
  readonly reason?: string | undefined
}

export const FAULT_PHASE_MS = 20_000
const KEYSPACE = 'measured'

interface Notes {
  refusal?: string
  verdict?: Verdict
  hasEnoughAnswers?: boolean
  /**
   * Whether the workload started in the first half of the fault phase. It can start too late to meet many faults,
   * because the faults also delay the creation of its keyspace.
   */
  beganInTime?: boolean
}

export async function runTrial({ kind, level, seed }: Trial): Promise<Finding> {
  const notes: Notes = {}
  const workload = noting(workloadFor(kind, levels[level]), kind, notes)
  const options = { ...scenarioDefaults, faultPhaseMs: FAULT_PHASE_MS, workload: workload.name }
  const { verdict, broken, faults } = await (kind.link === undefined
    ? runWorkloadSeed(seed, options, workload)
    : runLinkedSeed(seed, options, workload, { keyspace: KEYSPACE, conflicts: kind.link }))
  if (notes.refusal !== undefined) return { outcome: 'refused', reason: notes.refusal }
  if (verdict === 'invalid')
    return { outcome: notes.verdict === 'invalid' ? 'broken' : 'failed', reason: broken }
  const counts =
    verdict === 'valid' &&
    notes.beganInTime &&
    notes.hasEnoughAnswers &&
    faults.crashes > 0 &&
    faults.partitions > 0
  return { outcome: counts ? 'kept' : 'undecided' }
}

const isRefusal = (error: unknown): error is DureError =>
  error instanceof DureError && error.code === 'unsupported' && error.outcome === 'failed' && !error.retryable

function workloadFor({ settings, link }: KeyspaceKind, { workload, on }: Level): Workload {
  const type = settings?.copy === 'quorum' ? settings.type : undefined
  const place = link === undefined ? type : 'link'
  return (place && on?.[place]) ?? workload
}

/**
 * Wraps a workload so that it runs in a keyspace of this kind and records the result of its check in `notes`. If the
 * keyspace rejects an operation as unsupported, the simulation ends.
 */
function noting(workload: Workload, { settings }: KeyspaceKind, notes: Notes): Workload {
  const mayBeOnOneDisk =
    (settings?.copy === 'quorum' && settings.write === 1) ||
    (settings?.copy === 'primary' && settings.acknowledge === 1)
  const endIfRefused =
    (runtime: Runtime) =>
    (error: unknown): never => {
      if (isRefusal(error)) {
        notes.refusal ??= error.message
        runtime.timer(0, () => {
          throw error
        })
      }
      throw error
    }
  return {
    name: workload.name,
    description: workload.description,
    ...(mayBeOnOneDisk && { trustsDisks: true }),
    plan({ workers }) {
      const plan = workload.plan({ workers, prefix: text(keyspacePrefix(KEYSPACE)) })
      return {
        ...plan,
        async prepare(store, runtime) {
          if (settings)
            await createKeyspace({ store, runtime }, KEYSPACE, settings, { timeoutMs: PREPARE_TIMEOUT_MS })
          await plan.prepare?.(store, runtime).catch(endIfRefused(runtime))
        },
        open(worker) {
          const client = plan.open(worker)
          return {
            invoke: (request, options) => client.invoke(request, options).catch(endIfRefused(worker.runtime)),
            close: async () => client.close?.(),
          }
        },
        check(history, budget) {
          const result = plan.check(history, budget)
          const answers = history.events.filter(({ type }) => type === 'ok')
          notes.verdict = result.verdict
          notes.beganInTime = history.events.some(({ timeNs }) => Number(timeNs) / 1e6 < FAULT_PHASE_MS / 2)
          notes.hasEnoughAnswers = Object.entries(plan.atLeast).every(
            ([name, count]) => answers.filter(({ f }) => f === name).length >= count,
          )
          return result
        },
      }
    },
  }
}
