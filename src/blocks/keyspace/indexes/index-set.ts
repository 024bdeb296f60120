import { detached } from '../../../foundation/detached.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { SqlCallOptions } from '../../../ports/key-value/sql-transaction.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { aborted, unlessAborted } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { continueBuild, finishDrop } from './build.ts'
import { type Catalog, declareIndexes } from './catalog.ts'
import { IndexCall, TIMEOUT_MS } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import type { IndexedKeyspace } from './indexed-keyspace.ts'

/**
 * The index builds that are running, for each store. All `Keyspace` objects of one keyspace share a build, because a
 * program may open one object per request.
 */
const runningBuilds = new WeakMap<KeyValueStore, Map<string, Promise<void>>>()

/** The indexes that one keyspace handle declares: their cached definitions, and their build in the background. */
export class IndexSet {
  readonly space: IndexedKeyspace
  #catalog: Catalog | undefined
  #firstLoad: Promise<Catalog> | undefined
  /**
   * Whether the next write should optimistically commit without reading first. True if the previous write only inserted
   * new rows and met no unique value that was already in use.
   */
  expectsInsert = true
  /**
   * Caches the finding that the keyspace is too large for a write to check uniqueness by scanning all rows. It holds
   * the version of the index definitions at that time, and applies until they change.
   */
  tooLargeToScanAt: Version | undefined
  /** The parts of lookups whose type `LookupTypes` need not check again. */
  readonly checkedLookups = new Set<string>()

  constructor(space: IndexedKeyspace) {
    this.space = space
    requireChangeTracking(space)
  }

  /**
   * Creates the `IndexCall` that carries the deadline and signal of one application call, with the default timeout
   * unless one is given.
   */
  call({ signal, timeoutMs = TIMEOUT_MS, tx }: SqlCallOptions = {}): IndexCall {
    return new IndexCall(this.space.context, this.space.where, { signal, timeoutMs, tx })
  }

  /** The index definitions as last read. They may be stale, so the caller must compare or reread their version. */
  get cached(): Catalog | undefined {
    return this.#catalog
  }

  /** Reads the index definitions, stores the declared indexes that are missing, and starts building them. */
  async load(call: IndexCall): Promise<Catalog> {
    // Definitions read inside an SQL transaction are not cached or shared with other calls: the transaction may be
    // rolled back, and other connections may be blocked by it.
    if (call.isInSqlTransaction) return declareIndexes(this.space, call)
    // Concurrent first calls share one load, so that they do not all try to store the index definitions. If the shared
    // load fails, each call starts its own.
    if (this.#catalog === undefined && this.#firstLoad !== undefined) {
      const shared = await unlessAborted(this.#firstLoad, call.options().signal).catch(() => undefined)
      if (shared !== undefined) return shared
    }
    const loading = declareIndexes(this.space, call)
    if (this.#catalog === undefined) this.#firstLoad = loading
    const catalog = await loading
    this.#catalog = catalog
    if (this.#hasWork(catalog)) this.startBuild()
    return catalog
  }

  startBuild(): void {
    // The rejection is ignored because the build reports its own errors.
    this.#build().catch(() => undefined)
  }

  /** Like `load`, but waits up to `waitMs` for `indexes` to be built. They may still be incomplete afterwards. */
  async loadBuilt(indexes: readonly DeclaredIndex[], waitMs: number, call: IndexCall): Promise<Catalog> {
    const catalog = await this.load(call)
    const isIncomplete = ({ name }: DeclaredIndex) =>
      !catalog.unknown.includes(name) && catalog.find(name)?.state !== 'ready'
    if (call.isInSqlTransaction || !indexes.some(isIncomplete)) return catalog
    const { signal } = call.options()
    let stop = (): void => {}
    try {
      await new Promise<void>((resolve, reject) => {
        const timer = Number.isFinite(waitMs) ? this.space.context.runtime.timer(waitMs, resolve) : undefined
        const onAbort = (): void => reject(aborted(signal))
        signal?.addEventListener('abort', onAbort)
        stop = () => {
          timer?.cancel()
          signal?.removeEventListener('abort', onAbort)
        }
        if (signal?.aborted) onAbort()
        this.#build().then(resolve, reject)
      })
    } finally {
      stop()
    }
    return this.load(call)
  }

  #hasWork(catalog: Catalog): boolean {
    return catalog.building.length > 0 || this.#dropping(catalog) !== undefined
  }

  /**
   * The name of a declared index that is being dropped, if any. It can be created again only when the drop has
   * finished.
   */
  #dropping(catalog: Catalog): string | undefined {
    return catalog.stored.find(({ name, state }) => state === 'dropping' && this.space.declared.has(name))
      ?.name
  }

  #build(): Promise<void> {
    const { context, name, declared } = this.space
    const builds = runningBuilds.getOrInsertComputed(context.store, () => new Map<string, Promise<void>>())
    const id = [name, ...[...declared.values()].map((index) => `${index.name}:${index.version}`)].join(' ')
    return builds.getOrInsertComputed(id, () =>
      detached(() => this.#runBuild()).finally(() => builds.delete(id)),
    )
  }

  async #runBuild(): Promise<void> {
    const { space } = this
    const task = new BackgroundTask(space.context, { where: space.where, action: 'build its indexes' })
    const call = new IndexCall(space.context, space.where, {})
    const step = async (): Promise<boolean> => {
      const catalog = await declareIndexes(space, call)
      const dropping = this.#dropping(catalog)
      if (dropping !== undefined) await finishDrop(space, dropping, call)
      else if (catalog.building.length > 0) await continueBuild(space, catalog, catalog.building[0]!, call)
      return this.#hasWork(catalog)
    }
    try {
      while (await task.retry(undefined, step));
    } catch (error) {
      if (!isTransient(error) && !hasCode(error, 'closed')) task.failed(error)
      throw error
    }
  }
}

/** Whether the store can have indexes. */
export const tracksChanges = (store: KeyValueStore): boolean =>
  store.guarantees.changeTracking === true || store.syncChangeMarks !== undefined

function requireChangeTracking({ context, where }: IndexedKeyspace): void {
  if (tracksChanges(context.store)) return
  const { engine } = context.store.guarantees
  throw new DureError(
    'unsupported',
    `${where} declares indexes, but the engine ${engine} cannot track the writes of other programs: use a directory, a cluster, PostgreSQL or etcd`,
  )
}
