import { afterChange, reasonOf, throwAfterChange } from '../../foundation/after-change.ts'
import { equalBytes, utf8 } from '../../foundation/bytes.ts'
import { checkOptions, noFilters } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { settingsKey } from '../../ports/cluster/keyspace-settings.ts'
import { IndexKeys } from '../../ports/key-value/change-marks.ts'
import type {
  CallOptions,
  KeyValueStore,
  Operation,
  ReadOptions,
} from '../../ports/key-value/key-value-store.ts'
import {
  decodeRemoval,
  keyspaceOfRemoval,
  listNodes,
  type RemovalRecord,
  removalKey,
} from '../../ports/key-value/keyspace-removal.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { LINKS } from '../../ports/key-value/restore-markers.ts'
import { ScanAbortedError } from '../../ports/key-value/scan-aborted-error.ts'
import { hasUnorderedScans, scanRange } from '../../ports/key-value/scan-range.ts'
import { type BlockContext, sleep } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { type AnyKeyspaceSettings, settingsOf } from './create-keyspace.ts'
import { checkKeyspace, keyspacePrefix } from './key-codec.ts'
import { deleteViewMetadata, refuseIfView, viewOwner } from './view-keyspace.ts'

const DELETE_SOME = 'select keys with keyspace.list(), and delete each'

/**
 * Keys deleted per commit. This many fit into one commit on every engine, with room for one more row that marks the
 * indexes as out of date.
 */
const BATCH_KEYS = 100
/** On an engine that commits one key at a time. They may run one after another, and each has the call's timeout. */
const CONCURRENT_DELETES = 16
const PAGE_KEYS = 1_000
const POLL_MS = 50
/** How long the removal of a keyspace waits for a node that does not respond, unless `timeoutMs` is longer. */
const SILENT_MS_MAX = 5_000
const WAIT_MS_MAX = 30 * 60_000
const START_ATTEMPTS_MAX = 100
const SWEEPS_MAX = 3

type Action = RemovalRecord['action']

/**
 * Deletes all keys of a keyspace, and keeps its settings and index definitions. It is not atomic: a key that is written
 * meanwhile may remain.
 */
export async function clearKeyspace(
  context: BlockContext,
  name: string,
  call: CallOptions = {},
): Promise<void> {
  checkOptions('dure.clearKeyspace', call, callNames, noFilters(DELETE_SOME))
  const { store } = context
  await checkRemovable(store, name, 'clear', call)
  if ((await finishPending(context, name, call)) !== undefined) return
  const settings = await settingsOf(store, name, call)
  if (settings?.copy === 'quorum') return removeOnNodes(context, name, 'clear', call)
  await deleteRows(store, name, settings, call)
  if (settings === undefined) await sweepIndexRows(store, name, call).catch(explainPartial(name))
}

/**
 * Deletes a keyspace with its keys, settings and indexes. Returns false if there was nothing to delete. After an
 * interruption, a second call completes the work.
 */
export async function deleteKeyspace(
  context: BlockContext,
  name: string,
  call: CallOptions = {},
): Promise<boolean> {
  checkOptions('dure.deleteKeyspace', call, callNames, noFilters(DELETE_SOME))
  const { store } = context
  await checkRemovable(store, name, 'delete', call)
  if ((await finishPending(context, name, call)) === 'delete') return true
  if ((await settingsOf(store, name, call)) !== undefined) {
    await removeOnNodes(context, name, 'delete', call)
    return true
  }
  const existed = await keyspaceExists(store, name, call)
  for (let sweep = 0; sweep < SWEEPS_MAX; sweep++) {
    await deleteRows(store, name, undefined, call)
    if (await deleteMetadata(store, name, call).catch(explainPartial(name))) return existed
  }
  throw new DureError(
    'unavailable',
    `the keyspace ${name} is not deleted, because keys are still being written to it: stop its writers, and delete it again`,
    { retryable: true, outcome: 'unknown' },
  )
}

/**
 * Whether a keyspace has settings, keys, index rows or a projection's checkpoint, or is being removed. It also counts
 * if it has too many deleted or expired keys to be scanned, because deleting it is the remedy.
 */
export async function keyspaceExists(
  store: KeyValueStore,
  name: string,
  call: CallOptions,
): Promise<boolean> {
  checkKeyspace(name)
  for (const key of [settingsKey(name), removalKey(name)])
    if ((await store.get(key, call)).exists) return true
  for (const prefix of [keyspacePrefix(name), new IndexKeys(name).prefix])
    if (await hasKeys(store, prefix, call).catch(trueIfScanAborted)) return true
  return (await viewOwner(store, name, call)) !== undefined
}

function trueIfScanAborted(error: unknown): true {
  if (error instanceof ScanAbortedError) return true
  throw error
}

/** Returns the keyspaces whose data the nodes are still removing after a clear or a delete, by name. */
export async function pendingRemovals(
  store: KeyValueStore,
  options: ReadOptions,
): Promise<ReadonlyMap<string, RemovalRecord>> {
  const found = new Map<string, RemovalRecord>()
  for await (const { key, value } of store.range(prefixRange(removalKey('')), options)) {
    const record = decodeRemoval(value)
    if (record !== undefined) found.set(keyspaceOfRemoval(key)!, record)
  }
  return found
}

async function hasKeys(store: KeyValueStore, prefix: Uint8Array, call: CallOptions): Promise<boolean> {
  const [range, options] = [prefixRange(prefix), { ...call, valueBytesMax: 0 }]
  const rows = hasUnorderedScans(store)
    ? scanRange(store, range, options)
    : store.range(range, { ...options, limit: 1 })
  for await (const _ of rows) return true
  return false
}

/**
 * Throws `invalid` if the keyspace replicates to another cluster, because clearing or deleting it would delete the keys
 * there too, or if a projection needs its rows.
 */
export async function checkRemovable(
  store: KeyValueStore,
  name: string,
  action: Action,
  call: CallOptions,
): Promise<void> {
  checkKeyspace(name)
  await refuseIfView(store, name, action, call)
  const isLinked = await hasKeys(store, utf8(`${LINKS}${name}\0`), call).catch(async (error: unknown) => {
    // A user with only write access may not read the link's configuration, so ask the node whether a link exists.
    if (!hasCode(error, 'forbidden') || store.removeKeyspace === undefined) throw error
    return (await store.removeKeyspace({ keyspace: name, action: 'check' }, call)).isLinked
  })
  if (!isLinked) return
  refuseArgument(
    `the keyspace ${name} is linked to another cluster, which would lose its keys too`,
    `find the link with dure link list, end it with dure link remove, and then ${action} the keyspace in each cluster where you want that`,
  )
}

/**
 * Yields all keys that start with `prefix`, in batches. Each page is a separate read, so that no snapshot stays open
 * while the caller deletes the rows.
 */
async function* batchesOf(
  store: KeyValueStore,
  prefix: Uint8Array,
  call: CallOptions,
  batchKeys = BATCH_KEYS,
): AsyncIterable<Uint8Array[]> {
  const { to } = prefixRange(prefix)
  if (hasUnorderedScans(store)) {
    // A scan holds no snapshot, and has no order in which a second one could continue.
    const keys: Uint8Array[] = []
    for await (const { key } of scanRange(store, { from: prefix, to }, { ...call, valueBytesMax: 0 }))
      if (keys.push(key) === batchKeys) yield keys.splice(0)
    if (keys.length > 0) yield keys
    return
  }
  for (let from = prefix; ;) {
    const keys: Uint8Array[] = []
    for await (const { key } of store.range({ from, to }, { ...call, limit: PAGE_KEYS, valueBytesMax: 0 }))
      keys.push(key)
    for (let i = 0; i < keys.length; i += batchKeys) yield keys.slice(i, i + batchKeys)
    if (keys.length < PAGE_KEYS) return
    // The caller has deleted the last key of this page, so it can serve as the inclusive start of the next page.
    from = keys.at(-1)!
  }
}

const deletions = (keys: readonly Uint8Array[]): Operation[] => keys.map((key) => ({ kind: 'delete', key }))

async function deleteRows(
  store: KeyValueStore,
  name: string,
  settings: AnyKeyspaceSettings | undefined,
  call: CallOptions,
): Promise<void> {
  if (store.eraseRange !== undefined) return store.eraseRange(prefixRange(keyspacePrefix(name)), call)
  const commitsOneKey = store.guarantees.commit === 'key'
  const batchKeys = commitsOneKey ? CONCURRENT_DELETES : BATCH_KEYS
  let hasDeleted = false
  try {
    for await (const keys of batchesOf(store, keyspacePrefix(name), call, batchKeys)) {
      // In a partitioned keyspace (`copy: 'consensus'`), delete keys individually. A batch that spans partitions would
      // need a two-phase commit, which locks the keys.
      if (commitsOneKey || settings?.copy === 'consensus')
        await Promise.all(keys.map((key) => store.delete(key, call)))
      else await store.commit({ operations: deletions(keys) }, call)
      hasDeleted = true
    }
  } catch (error) {
    if (hasDeleted) explainPartial(name)(error)
    throw error
  }
}

/** Deletes what describes an empty keyspace. Returns false if keys were written meanwhile. */
async function deleteMetadata(store: KeyValueStore, name: string, call: CallOptions): Promise<boolean> {
  if (!(await sweepIndexRows(store, name, call, { dropsDefinitions: true }))) return false
  await deleteLinkMetadata(store, name, call)
  await deleteViewMetadata(store, name, call)
  return true
}

/**
 * Deletes the index rows of an empty keyspace. Stops and returns false if new keys were written meanwhile, because
 * their index entries must stay. The leftover entries are flagged as out of date, and are removed when an index is next
 * used.
 *
 * The whole keyspace stays flagged for reindexing until the last commit, so an interruption leaves the indexes correct.
 */
async function sweepIndexRows(
  store: KeyValueStore,
  name: string,
  call: CallOptions,
  { dropsDefinitions = false } = {},
): Promise<boolean> {
  const { prefix, definitions, synced, markPrefix } = new IndexKeys(name)
  if (!(await hasKeys(store, prefix, call))) return !(await hasKeys(store, keyspacePrefix(name), call))
  const commitIfEmpty = async (operations: readonly Operation[]): Promise<boolean> => {
    const ranges = [{ ...prefixRange(keyspacePrefix(name)), rows: [] }]
    return (await store.commit({ ranges, operations }, call)).committed
  }
  const last = [markPrefix, definitions, synced]
  const mark: Operation = { kind: 'put', key: markPrefix, value: new Uint8Array(0) }
  for await (const batch of batchesOf(store, prefix, call)) {
    const keys = batch.filter((key) => !last.some((kept) => equalBytes(key, kept)))
    if (keys.length > 0 && !(await commitIfEmpty([mark, ...deletions(keys)]))) return false
  }
  return commitIfEmpty(deletions(dropsDefinitions ? last : [markPrefix]))
}

/**
 * Deletes the metadata left by a removed cross-cluster link: the write time of each key, and the replication positions.
 * Otherwise a future link would find write times without keys, and replicate them as deletions.
 */
async function deleteLinkMetadata(store: KeyValueStore, name: string, call: CallOptions): Promise<void> {
  try {
    for (const space of ['+tag', '+linked'])
      for await (const keys of batchesOf(store, utf8(`${space}\0${name}\0`), call))
        await store.commit({ operations: deletions(keys) }, call)
  } catch (error) {
    // Ignore `forbidden`: most keyspaces were never linked, so their writers need no permission for link metadata.
    if (!hasCode(error, 'forbidden')) throw error
  }
}

/** Asks the nodes to remove the keyspace's data, and waits until all have done so. */
async function removeOnNodes(
  context: BlockContext,
  name: string,
  action: Action,
  call: CallOptions,
): Promise<void> {
  const { store, runtime } = context
  if (store.removeKeyspace === undefined)
    throw new DureError(
      'unsupported',
      `the keyspace ${name} has settings, and only a Dure cluster can ${action} it`,
    )
  const { version } = await store.get(settingsKey(name), call)
  for (let attempt = 0; attempt < START_ATTEMPTS_MAX; attempt++) {
    const { isStarted, unreachable } = await store
      .removeKeyspace({ keyspace: name, action, version }, call)
      .catch(explainSilence(name, action))
    // The removal may be running even if this request did not start it: an earlier attempt whose response was lost, or
    // another caller, may have done so.
    const finished = await finishPending(context, name, call, isStarted ? action : undefined)
    if (isStarted || finished === action || (await store.get(settingsKey(name), call)).version !== version)
      return
    if (unreachable.length > 0) {
      throw new DureError(
        'unavailable',
        `every member must be up to ${action} the keyspace ${name}, and ${listNodes(unreachable)}: ${START_OR_REMOVE}. Nothing was changed`,
        { retryable: true },
      )
    }
    // The node has not applied the creation of the keyspace yet. Wait and ask again.
    await sleep(runtime, POLL_MS, call.signal)
  }
  throw new DureError(
    'unavailable',
    `the node does not know the keyspace ${name} yet: retry, or ask another node`,
    {
      retryable: true,
    },
  )
}

const START_OR_REMOVE = 'start each such node, or remove it with dure member remove'

/**
 * Returns an error handler that adds to a timeout's message that the nodes may still finish clearing or deleting the
 * keyspace.
 */
const explainSilence =
  (name: string, action: Action) =>
  (error: unknown): never => {
    if (!hasCode(error, 'timeout')) throw error
    throw new DureError(
      'timeout',
      `the keyspace ${name} may not be ${action === 'clear' ? 'cleared' : 'deleted'} yet: ${reasonOf(error as DureError)}. If the nodes have started, they finish by themselves: ${action} it again to wait for the end`,
      { retryable: true, outcome: 'unknown', cause: error },
    )
  }

/** Returns an error handler for the polls of a removal that has started. Without an `action`, none is known to have. */
const explainPending =
  (name: string, action: Action | undefined) =>
  (error: unknown): never => {
    if (action === undefined) throw error
    throw afterChange(
      error,
      (reason) =>
        `the keyspace ${name} may not be ${action === 'clear' ? 'cleared' : 'deleted'} yet: ${reason}. The nodes have started, and finish by themselves: ${action} it again to wait for the end`,
    )
  }

/** Returns an error handler for the steps that follow the first deletion of keys. */
const explainPartial = (name: string) =>
  throwAfterChange(
    (reason) => `only a part of the keyspace ${name} was removed: ${reason}. Repeat the call to finish`,
  )

/** Waits until the nodes have finished a pending clear or delete of the keyspace, if any, and returns which it was. */
async function finishPending(
  { store, runtime }: BlockContext,
  name: string,
  call: CallOptions,
  started?: Action,
): Promise<Action | undefined> {
  const startedMs = runtime.clock.monotonicMs()
  let [checkedMs, action] = [startedMs, started]
  for (; store.removeKeyspace !== undefined; await sleep(runtime, POLL_MS, call.signal)) {
    const { value } = await store.get(removalKey(name), call).catch(explainPending(name, action))
    const record = value && decodeRemoval(value)
    if (record === undefined) break
    action = record.action
    const nowMs = runtime.clock.monotonicMs()
    if (nowMs - checkedMs < Math.max(SILENT_MS_MAX, call.timeoutMs ?? 0)) continue
    checkedMs = nowMs
    const { unreachable } = await store
      .removeKeyspace({ keyspace: name, action: 'check' }, call)
      .catch(explainPending(name, action))
    if (unreachable.length === 0 && nowMs - startedMs < WAIT_MS_MAX) continue
    const reason =
      unreachable.length > 0
        ? `${listNodes(unreachable)}: ${START_OR_REMOVE}`
        : 'the members have not finished: check with dure status that all of them reach each other'
    throw new DureError(
      'unavailable',
      `the keyspace ${name} is not ${action === 'clear' ? 'cleared' : 'deleted'} yet, because ${reason}. The cluster then finishes by itself, and the keyspace cannot be used until it has`,
      { retryable: true, outcome: 'unknown' },
    )
  }
  return action
}
