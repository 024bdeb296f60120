import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { internal } from '../../foundation/internal.ts'
import type { Comparison, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { claimOf, comparisonsOf } from '../core/claim/claim.ts'
import { hasCode } from '../core/classify-error.ts'
import {
  checkpointKey,
  checkpointPrefix,
  encodeCheckpoint,
  liveKey,
  liveVersion,
  readCheckpoint,
  versionOf,
} from '../core/rows/projection-checkpoints.ts'
import type { Entry } from '../keyspace/entry.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'
import { Keyspace } from '../keyspace/keyspace.ts'
import type { ListedEntry } from '../keyspace/list-options.ts'
import type { Transactions } from '../transaction/transact.ts'
import type { KeyspacePart, Tx } from '../transaction/tx.ts'
import { BufferedView } from './buffered-view.ts'
import type { Checkpoint, ProjectionBatch, ProjectionTarget } from './projection-target.ts'
import { RedoLog } from './redo-log.ts'

/** The rows of a projection, as its handler sees them. Reads include the handler's earlier writes. */
export interface View<Row> {
  get(key: string): Promise<Entry<Row>>
  list(part?: KeyspacePart): Promise<readonly ListedEntry<Row>[]>
  put(key: string, row: Row): void
  delete(key: string): void
}

/** Stores a projection in the key-value store, with one keyspace per version. */
export class StoreTarget<Row> implements ProjectionTarget<View<Row>> {
  readonly #context: BlockContext
  readonly #transactions: Transactions
  readonly #name: string

  constructor(context: BlockContext, transactions: Transactions, name: string) {
    this.#context = context
    this.#transactions = transactions
    this.#name = name
  }

  keyspace(version: number): Keyspace<Row> {
    return new Keyspace<Row>(this.#context.store, `${this.#name}-v${version}`)
  }

  async live(): Promise<number | undefined> {
    return liveVersion(this.#context.store, this.#name)
  }

  recordedLive(options: ReadOptions): Promise<number | undefined> {
    return liveVersion(this.#context.store, this.#name, options)
  }

  checkpointKey(version: number): Uint8Array {
    return checkpointKey(this.#name, version)
  }

  async checkpoint(version: number): Promise<Checkpoint> {
    const key = checkpointKey(this.#name, version)
    const { value, version: token } = await this.#context.store.get(key)
    return { ...(value && readCheckpoint(key, value)), token }
  }

  async apply(
    version: number,
    { after, next, ifLive, timeoutMs, leadership, handle }: ProjectionBatch<View<Row>>,
  ): Promise<boolean> {
    if (ifLive && (await this.live()) !== version) return false
    const { store } = this.#context
    const rows = this.keyspace(version)
    const key = checkpointKey(this.#name, version)
    if (after.position === undefined) await this.#checkIsUnused(version)
    const operations = [{ kind: 'put', key, value: encodeCheckpoint(next) }] as const
    const checkpoint = claimOf(store, [{ key, version: after.token as Version }], leadership.signal, {
      operations,
      confirmed: () => undefined,
    })
    try {
      await this.#transactions.run(
        async (tx) => {
          await handle(viewOf(tx, rows))
          tx.confirm(checkpoint)
        },
        { holding: leadership, timeoutMs },
      )
      return true
    } catch (error) {
      // The transaction throws `lease-lost` both for a lost leadership and for a changed checkpoint. Either way, the
      // batch was not applied.
      if (hasCode(error, 'lease-lost')) return false
      throw error
    }
  }

  async applyLarge(
    version: number,
    { after, next, leadership, handle }: ProjectionBatch<View<Row>>,
  ): Promise<boolean> {
    const view = new BufferedView(this.keyspace(version))
    await handle(view)
    const holding = comparisonsOf(leadership, this.#context.store)
    return this.#redoLog(version).apply(view.writes, { token: after.token as Version, next, holding })
  }

  recover(version: number): Promise<boolean> {
    return this.#redoLog(version).recover()
  }

  #redoLog(version: number): RedoLog {
    return new RedoLog(this.#context.store, this.#name, version)
  }

  async promote(version: number): Promise<void> {
    const key = liveKey(this.#name)
    const { value, version: ifVersion } = await this.#context.store.get(key)
    if (value !== undefined && Number(text(value)) >= version) return
    // Comparing the checkpoint keeps a promotion that has timed out from committing after `discard` has begun.
    const { token } = await this.checkpoint(version)
    const { committed } = await this.#context.store.commit({
      comparisons: [
        { key, version: ifVersion },
        { key: checkpointKey(this.#name, version), version: token as Version },
      ],
      operations: [{ kind: 'put', key, value: utf8(String(version)) }],
    })
    if (!committed) await this.promote(version)
  }

  async discard(version: number, { token }: Checkpoint): Promise<boolean> {
    const { store } = this.#context
    const key = checkpointKey(this.#name, version)
    const { value } = await store.get(key)
    if (value === undefined) return false
    // Rewrite the checkpoint first, so that no batch or promotion that has timed out can still commit.
    const fenced = await store.commit({
      comparisons: [{ key, version: token as Version }],
      operations: [{ kind: 'put', key, value }],
    })
    if (!fenced.committed || (await this.live()) === version) return false
    return this.#remove(version, [{ key, version: fenced.version }])
  }

  async removeOlder(): Promise<void> {
    const { store } = this.#context
    const live = await this.live()
    if (live === undefined) return
    for await (const { key } of store.range(prefixRange(utf8(checkpointPrefix(this.#name))))) {
      const version = versionOf(key)
      if (version < live) await this.#remove(version)
    }
  }

  probeKeys(version: number): readonly Uint8Array[] {
    // Neither key can ever exist: projection versions start at 1, and the byte 0xff occurs in no UTF-8 string.
    const unusedRow = concatBytes([keyspacePrefix(this.keyspace(version).name), Uint8Array.of(0xff)])
    return [checkpointKey(this.#name, 0), unusedRow]
  }

  /** The first checkpoint makes a keyspace the projection's own, so rows that precede it are the application's. */
  async #checkIsUnused(version: number): Promise<void> {
    const rows = this.keyspace(version)
    for await (const _ of this.#context.store.range(rows[internal].range({}), { limit: 1 })) {
      if ((await this.checkpoint(version)).position !== undefined) return
      refuseArgument(
        `the projection needs the keyspace ${rows.name}, which has rows that it did not write`,
        'choose another name or version for the projection',
      )
    }
  }

  /** Deletes a version's rows, and then its checkpoint. Stops and returns false if a comparison fails. */
  async #remove(version: number, comparisons: readonly Comparison[] = []): Promise<boolean> {
    const { store } = this.#context
    const ranges = [this.keyspace(version)[internal].range({}), this.#redoLog(version).range]
    const remove = async (keys: readonly Uint8Array[]): Promise<boolean> =>
      (await store.commit({ comparisons, operations: keys.map((key) => ({ kind: 'delete', key })) }))
        .committed
    while (ranges.length > 0) {
      const keys: Uint8Array[] = []
      for await (const { key } of store.range(ranges[0]!, { limit: limits.commitOperationsMax }))
        keys.push(key)
      if (keys.length === 0) ranges.shift()
      else if (!(await remove(keys))) return false
    }
    return remove([checkpointKey(this.#name, version)])
  }
}

const viewOf = <Row>(tx: Tx, rows: Keyspace<Row>): View<Row> => ({
  get: (key) => tx.get(rows, key),
  list: (part) => tx.list(rows, part),
  put: (key, row) => tx.put(rows, key, row),
  delete: (key) => tx.delete(rows, key),
})
