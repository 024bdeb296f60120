import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Stored } from '../../../ports/key-value/key-value-store.ts'
import { checkSetFull } from '../../verify/checks/set/check-set-full.ts'
import { ok } from '../client.ts'
import { after, eachWorker, limit, mix, repeat, retried } from '../generator/combinators.ts'
import { inKeyspace } from '../run-keyspace.ts'
import type { Workload } from '../workload.ts'
import { SETTLED_AFTER_MS } from './convergence.ts'

const CARTS = 32
/** This many consecutive items go into one cart, so that clients conflict. */
const ITEMS_IN_A_ROW = 8

/**
 * A workload in which clients add items to shopping carts. A cart is a set (`isSet`), or a list whose conflicting
 * versions the clients merge themselves. With `isCurrent`, no read may miss an acknowledged item.
 */
export const cartsLoad = ({ isSet = false, isCurrent = false }): Workload => ({
  name: 'carts',
  description:
    'reads, merges and writes carts on all sides of a network partition; in the end no item is lost',
  plan({ prefix }) {
    let items = 0
    const keys = Array.from({ length: CARTS }, (_, cart) => utf8(`${prefix}cart/${cart}`))
    const reads = () => repeat(() => ({ f: 'read', value: null }))
    const adds = repeat(() => ({ f: 'add', value: items++ }))
    return {
      load: isCurrent
        ? mix([
            [20, adds],
            [1, reads()],
          ])
        : adds,
      finalReads: after(SETTLED_AFTER_MS, retried(eachWorker(() => limit(1, reads())))),
      atLeast: { add: 10, read: 1 },
      open: ({ store }) => ({
        async invoke({ f, value }, options) {
          if (f === 'read')
            return ok((await Promise.all(keys.map((key) => store.get(key, options)))).flatMap(itemsIn))
          const item = value as number
          const key = keys[Math.floor(item / ITEMS_IN_A_ROW) % CARTS]!
          if (isSet) await store.update!(key, [['add', item]], options)
          else {
            const cart = await store.get(key, options)
            const condition = cart.context === undefined ? { ifVersion: cart.version } : { replaces: cart }
            await store.put(key, utf8(JSON.stringify([...itemsIn(cart), item])), { ...options, ...condition })
          }
          return ok(value)
        },
      }),
      check: (history) => checkSetFull(history, { linearizable: true }),
    }
  },
})

function itemsIn(cart: Stored): number[] {
  const lists = cart.exists ? (cart.siblings ?? [cart.value]) : []
  return [...new Set(lists.flatMap((list) => JSON.parse(text(list)) as number[]))]
}

export const carts = inKeyspace(cartsLoad({}), {
  copy: 'quorum',
  copies: 3,
  write: 2,
  read: 2,
  conflicts: 'siblings',
})
