/** Checks that wallets and orders agree, while orders arrive: `node bin/run.js examples/shop/check.ts 127.0.0.1:7001`. */
import { open } from '../../src/entries/index.ts' // 'dure'
import type { KnownOrder } from './order-service.ts'
import { WELCOME_GIFT } from './payment-service.ts'

await using dure = await open({ connect: (process.argv[2] ?? '127.0.0.1:7001').split(',') })

/** Sums the prices of the matching orders for each customer. */
async function sums(counts: (order: KnownOrder) => boolean): Promise<ReadonlyMap<string, number>> {
  const found = new Map<string, number>()
  for await (const { value } of dure.keyspace<KnownOrder>('orders').list()) {
    if (counts(value)) found.set(value.customer, (found.get(value.customer) ?? 0) + value.price)
  }
  return found
}

// The shop keeps running. A wallet's spending is at least the orders paid before it is read, and at most the orders
// that exist afterwards.
const paid = await sums(({ state }) => state === 'paid')
const wallets = []
for await (const wallet of dure.keyspace<{ balance: number }>('wallets').list()) wallets.push(wallet)
const ordered = await sums(({ state }) => state !== 'refused')

const wrong = wallets.filter(({ key, value }) => {
  const spent = WELCOME_GIFT - value.balance
  return spent < (paid.get(key) ?? 0) || spent > (ordered.get(key) ?? 0)
})
console.log(`${wallets.length - wrong.length} of ${wallets.length} wallets agree with their orders`)
process.exitCode = wrong.length === 0 ? 0 : 1
