import { getMany } from '../../../ports/key-value/get-many.ts'
import type { Comparison, KeyValueStore, Operation } from '../../../ports/key-value/key-value-store.ts'
import { stampOf } from '../../core/elapsed-time.ts'
import { perSecondLimit } from '../../limiter/sliding-window.ts'
import type { ClaimedJob } from '../claim/claim-writer.ts'
import { type QueueRef, rowKey } from '../job-rows.ts'
import { controlKey, limitsOf, storedControl } from '../keys/control-rows.ts'
import { hashOf } from '../keys/group-rows.ts'
import { decodeLimits, type PerKey } from '../keys/key-limits.ts'
import { gateWaitMs, putGate, takeStarts } from '../rate-gate.ts'

type Key = string | undefined

/** `perSecond` and `perKey.perSecond` pace claims. These gates pace the starts too, which a limiter may have delayed. */
interface StartGates {
  readonly comparisons: readonly Comparison[]
  /** Whether the job's key has been paused, or has got a lower concurrency, since the claim. */
  revokes(job: Pick<ClaimedJob, 'group' | 'keyConcurrency'>): boolean
  queueWaitMs(): number
  keyWaitMs(key: Key): number
  take(key: Key): void
  operations(): Operation[]
}

export async function readStartGates(
  { context, queue, perSecond }: QueueRef & { readonly perSecond: number | undefined },
  jobKeys: readonly Key[],
): Promise<StartGates> {
  const { store, runtime } = context
  const read = async (name: string, rate: number) => {
    const key = rowKey(queue, 'gate', `start ${name}`)
    const { value, version } = await store.get(key)
    return {
      name,
      row: { key, version },
      limit: perSecondLimit(rate),
      waitMs: value ? gateWaitMs(runtime, value) : 0,
      taken: 0,
    }
  }
  const keys = [...new Set(jobKeys)].filter((key) => key !== undefined)
  const rules = keys.length > 0 ? await readKeyRules(store, queue, keys) : []
  const ofKeys = await Promise.all(
    rules.map(({ hash, perSecond: rate }) => (rate === undefined ? undefined : read(hash, rate))),
  )
  const ofQueue = perSecond ? await read('all', perSecond) : undefined
  const all = [ofQueue, ...ofKeys].filter((gate) => gate !== undefined)
  const ofKey = (key: Key) => ofKeys[keys.indexOf(key!)]
  const waitMs = (gate: typeof ofQueue): number =>
    gate && gate.taken >= gate.limit.count ? gate.limit.perMs : (gate?.waitMs ?? 0)
  return {
    comparisons: all.map(({ row }) => row),
    revokes({ group, keyConcurrency = 1 }) {
      const { isPaused = false, concurrency = Infinity } = rules[keys.indexOf(group!)] ?? {}
      return isPaused || concurrency < keyConcurrency
    },
    queueWaitMs: () => waitMs(ofQueue),
    keyWaitMs: (key) => waitMs(ofKey(key)),
    take(key) {
      for (const gate of [ofQueue, ofKey(key)]) if (gate) gate.taken++
    },
    operations: () =>
      all
        .filter(({ taken }) => taken > 0)
        .flatMap((gate) => {
          const put = putGate(gate.row.key, {
            ...stampOf(runtime),
            closedMs: takeStarts(gate.limit, 0, gate.taken).closedMs,
          })
          // The key's next job is not claimed before it can start.
          return gate === ofQueue ? [put] : [put, { ...put, key: rowKey(queue, 'gate', gate.name) }]
        }),
  }
}

interface KeyRules extends PerKey {
  readonly hash: string
  readonly isPaused: boolean
}

/** Reads `perKey` and the controls of the keys in one request. */
async function readKeyRules(
  store: KeyValueStore,
  queue: string,
  keys: readonly string[],
): Promise<KeyRules[]> {
  const hashes = keys.map(hashOf)
  const rows = hashes.map((hash) => controlKey(queue, hash))
  const [limits, ...controls] = await getMany(store, [rowKey(queue, 'limits'), ...rows])
  const perKey = decodeLimits(queue, limits!)
  return hashes.map((hash, at) => {
    const control = storedControl(rows[at]!, controls[at]!)
    return { ...limitsOf(control, perKey), hash, isPaused: control.isPaused }
  })
}
