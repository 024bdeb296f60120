import { utf8 } from '../../foundation/bytes.ts'
import { noFilters } from '../../foundation/check-names.ts'
import { countRows } from '../../ports/key-value/count-rows.ts'
import { offerRevocationsOf } from '../../ports/key-value/job-offers.ts'
import type {
  CallOptions,
  KeyValueStore,
  Operation,
  ReadOptions,
} from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { inCallOrder } from '../core/call-order.ts'
import { listNames } from '../core/rows/list-names.ts'
import { readPage } from '../core/rows/read-pages.ts'
import type { KeyScope } from '../queue/handle/change-key.ts'
import { checkCall } from '../queue/handle/key-handle.ts'
import { queuePrefix } from '../queue/job-rows.ts'
import { controlRange, haltKey, readControls } from '../queue/keys/control-rows.ts'
import { groupJobKey, groupKey, hashOf, JOB_SECTIONS } from '../queue/keys/group-rows.ts'
import { putControlSignal } from './storage/control-signal.ts'
import { queueOf, queuePrefixOf } from './storage/saga-queues.ts'

/** The pause and the controls of keys belong to the saga's name, so any version leads to them. */
const anyQueueOf = (saga: string): string => queueOf(saga, 1)

async function versionQueues({ store }: BlockContext, saga: string, options: ReadOptions): Promise<string[]> {
  const prefix = `+queue\0${queuePrefixOf(saga)}`
  const versions: number[] = []
  // Digits sort before the names of the saga's other queues.
  for await (const version of listNames(store, prefix, options, undefined, 'a'))
    versions.push(Number(version))
  return versions.sort((left, right) => right - left).map((version) => queueOf(saga, version))
}

const ALL_KEYS = noFilters('it applies to all runs; saga.key(key) has the same method for one key')

export const keyScopeOfSaga = (context: BlockContext, saga: string): KeyScope => ({
  context,
  where: `saga ${saga}`,
  queue: anyQueueOf(saga),
  queues: (options) => versionQueues(context, saga, options),
  onChange: (hash) => [putControlSignal(saga, hash)],
  async countBacklog(hash, options) {
    const later = { id: '', priority: 0, dueAt: Math.floor(context.runtime.clock.wallMs()) + 1 }
    let count = 0
    for (const queue of await versionQueues(context, saga, options)) {
      const ranges = JOB_SECTIONS.map((section) => ({
        from: groupKey(queue, hash, section),
        to: groupJobKey(queue, hash, section, later),
        filters: [{}],
      }))
      for (const [due] of await countRows(context.store, ranges, options)) count += due!.count
    }
    return count
  },
})

export const isSagaPaused = async (
  store: KeyValueStore,
  saga: string,
  options: ReadOptions,
): Promise<boolean> => (await store.get(haltKey(anyQueueOf(saga)), options)).exists

export type PausedBy = 'saga' | 'key'

/** Returns a function that says which pause holds a run back. It reads nothing more if no key has a control. */
export async function readPauses(
  store: KeyValueStore,
  saga: string,
  options: ReadOptions,
): Promise<(run: { readonly key?: string; readonly endedAtMs?: number }) => Promise<PausedBy | undefined>> {
  const queue = anyQueueOf(saga)
  const [isPaused, controls] = await Promise.all([
    isSagaPaused(store, saga, options),
    readPage(store, controlRange(queue), { ...options, limit: 1, valueBytesMax: 0 }),
  ])
  return async ({ key, endedAtMs }) => {
    if (endedAtMs !== undefined) return undefined
    if (isPaused) return 'saga'
    if (key === undefined || controls.length === 0) return undefined
    const [control] = await readControls(store, queue, [hashOf(key)], options)
    return control!.isPaused ? 'key' : undefined
  }
}

/** Pauses or resumes all versions of a saga. The concurrent calls of one process take effect in their order. */
export async function setSagaPaused(
  context: BlockContext,
  saga: string,
  isPaused: boolean,
  given?: CallOptions,
): Promise<void> {
  const { store } = context
  const name = isPaused ? 'saga.pause' : 'saga.resume'
  const options = checkCall(name, given, ALL_KEYS)
  const key = haltKey(anyQueueOf(saga))
  const write: Operation = isPaused ? { kind: 'put', key, value: utf8('{}') } : { kind: 'delete', key }
  const subject = `the pause of the saga ${saga}`
  await inCallOrder(context, { subject, request: isPaused, options }, async (_, call) => {
    if ((await store.get(key, call)).exists !== isPaused)
      await store.commit({ operations: [write, putControlSignal(saga)] }, call)
    const offers = offerRevocationsOf(store)
    if (!isPaused || offers.revokeOffer === undefined) return
    for (const queue of await versionQueues(context, saga, call))
      await offers.revokeOffer(queuePrefix(queue), call)
  })
}
