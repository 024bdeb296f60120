import { misspelledTypeOf, type SpelledType } from './id-spelling.ts'
import { checkedSlotOf } from './shard-map.ts'

/** The ids that one pool of `on(id)` serves. */
export interface PoolIds {
  readonly slot: number
  /** The id that `on` was last given. The slot's lock covers all its ids, so any of them is a valid mark. */
  latest: string
  /** The type that would print these ids differently. Only the shard map tells whether that matters. */
  readonly misspelledType: SpelledType | undefined
}

/** The pools of `on(id)`: one for each slot, and separate ones for ids that may be refused for their spelling. */
export class SlotPools<Pool> {
  readonly #create: (ids: PoolIds) => Pool
  readonly #pools = new Map<number | string, { readonly ids: PoolIds; readonly pool: Pool }>()

  constructor(create: (ids: PoolIds) => Pool) {
    this.#create = create
  }

  poolFor(id: string | number | bigint): Pool {
    const slot = checkedSlotOf(id)
    const latest = String(id)
    const misspelledType = misspelledTypeOf(latest)
    const { ids, pool } = this.#pools.getOrInsertComputed(
      misspelledType ? `${slot} ${misspelledType}` : slot,
      () => {
        const ids = { slot, latest, misspelledType }
        return { ids, pool: this.#create(ids) }
      },
    )
    ids.latest = latest
    return pool
  }
}
