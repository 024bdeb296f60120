import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { internal } from '../../foundation/internal.ts'
import { positionToText } from '../../ports/event-log/position.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { claimOf } from '../core/claim/claim.ts'
import { hasCode } from '../core/classify-error.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'
import { type Entry, Keyspace } from '../keyspace/keyspace.ts'
import type { ListedEntry } from '../keyspace/list-options.ts'
import type { Transactions } from '../transaction/transact.ts'
import type { KeyspacePart, Tx } from '../transaction/tx.ts'
import {
  checkpointKey,
  checkpointPrefix,
  encodeCheckpoint,
  liveKey,
  liveVersion,
  readCheckpoint,
  versionOf,
} from './checkpoint-rows.ts'
import type { Checkpoint, ProjectionBatch, ProjectionTarget } from './projection-target.ts'
import { encodeStuck, STUCK_TTL_MS, type Stuck, stuckKey } from './stuck-rows.ts'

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

  readonly #source: string

  constructor(
    context: BlockContext,
    transactions: Transactions,
    { name, source }: { readonly name: string; readonly source: string },
  ) {
    this.#context = context
    this.#transactions = transactions
    this.#name = name
    this.#source = source
  }

  keyspace(version: number): Keyspace<Row> {
    return new Keyspace<Row>(this.#context.store, `${this.#name}-v${version}`)
  }

  async live(): Promise<number | undefined> {
    return liveVersion(this.#context.store, this.#name)
  }

  async checkpoint(version: number): Promise<Checkpoint> {
    const key = checkpointKey(this.#name, version)
    const { value, version: token } = await this.#context.store.get(key)
    return { position: value === undefined ? undefined : readCheckpoint(key, value).position, token }
  }

  async apply(
    version: number,
    { after, position, leadership, handle }: ProjectionBatch<View<Row>>,
  ): Promise<boolean> {
    const { store } = this.#context
    const rows = this.keyspace(version)
    const key = checkpointKey(this.#name, version)
    const operations = [
      { kind: 'put', key, value: encodeCheckpoint({ topic: this.#source, position }) },
    ] as const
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
        { holding: leadership },
      )
      return true
    } catch (error) {
      // The transaction throws `lease-lost` both for a lost leadership and for a changed checkpoint. Either way, the
      // batch was not applied.
      if (hasCode(error, 'lease-lost')) return false
      throw error
    }
  }

  async promote(version: number): Promise<void> {
    const key = liveKey(this.#name)
    const { value, version: ifVersion } = await this.#context.store.get(key)
    if (value !== undefined && Number(text(value)) >= version) return
    await this.#context.store.put(key, utf8(String(version)), { ifVersion })
  }

  async removeOlder(): Promise<void> {
    const { store } = this.#context
    const live = await this.live()
    if (live === undefined) return
    for await (const { key } of store.range(prefixRange(utf8(checkpointPrefix(this.#name))))) {
      const version = versionOf(key)
      if (version >= live) continue
      await this.#removeAll(this.keyspace(version)[internal].range({}))
      await store.delete(stuckKey(this.#name, version))
      await store.delete(key)
    }
  }

  async recordStuck(version: number, error: Pick<Stuck, 'error' | 'errorDetails'>): Promise<void> {
    const { position } = await this.checkpoint(version)
    const row = encodeStuck({ topic: this.#source, cursor: position && positionToText(position), ...error })
    await this.#context.store.put(stuckKey(this.#name, version), row, { ttlMs: STUCK_TTL_MS })
  }

  probeKeys(version: number): readonly Uint8Array[] {
    // Neither key can ever exist: projection versions start at 1, and the byte 0xff occurs in no UTF-8 string.
    const unusedRow = concatBytes([keyspacePrefix(this.keyspace(version).name), Uint8Array.of(0xff)])
    return [checkpointKey(this.#name, 0), unusedRow]
  }

  async #removeAll(range: KeyRange): Promise<void> {
    const { store } = this.#context
    for (;;) {
      const keys: Uint8Array[] = []
      for await (const { key } of store.range(range, { limit: limits.commitOperationsMax })) keys.push(key)
      if (keys.length === 0) return
      await store.commit({ operations: keys.map((key) => ({ kind: 'delete', key })) })
    }
  }
}

const viewOf = <Row>(tx: Tx, rows: Keyspace<Row>): View<Row> => ({
  get: (key) => tx.get(rows, key),
  list: (part) => tx.list(rows, part),
  put: (key, row) => tx.put(rows, key, row),
  delete: (key) => tx.delete(rows, key),
})
