import { getMany } from '../../../ports/key-value/get-many.ts'
import type { CallOptions, KeyValueStore, Stored } from '../../../ports/key-value/key-value-store.ts'
import { preferLeader } from '../../../ports/key-value/prefer-leader.ts'
import type { BlockContext } from '../block-context.ts'
import { type BatchedCall, CallBatcher } from './call-batcher.ts'

interface BatchedRead extends BatchedCall {
  readonly keys: readonly Uint8Array[]
}

const NO_NAMES: readonly string[] = []

/**
 * Combines the eventually consistent reads of one tick into one request. The keys of each read come from one snapshot.
 */
export class ReadBatcher {
  readonly #store: KeyValueStore
  readonly #calls: CallBatcher<BatchedRead, readonly Stored[]>

  constructor({ store, runtime }: Pick<BlockContext, 'store' | 'runtime'>) {
    this.#store = store
    this.#calls = new CallBatcher(runtime.clock, (reads, options) => this.#send(reads, options), 'failed')
  }

  read(keys: readonly Uint8Array[], call: () => CallOptions, isInBurst = false): Promise<readonly Stored[]> {
    return this.#calls.add({ keys, call, isInBurst }, { keyCount: keys.length, names: NO_NAMES })
  }

  async #send(reads: readonly BatchedRead[], call: CallOptions): Promise<(readonly Stored[])[]> {
    const all: Uint8Array[] = []
    for (const { keys } of reads) for (const key of keys) all.push(key)
    const options = { ...call, consistency: 'eventual', ...preferLeader } as const
    if (all.length === 1) return [[await this.#store.get(all[0]!, options)]]
    const found = await getMany(this.#store, all, options)
    let end = 0
    return reads.map(({ keys }) => found.slice(end, (end += keys.length)))
  }
}
