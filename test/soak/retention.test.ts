import { expect, test } from 'vitest'
import { testDure } from '../../src/entries/testing.ts'
import { countRows } from './count-rows.ts'
import { shop } from './shop.ts'

const HOUR_MS = 3_600_000

// The soak test is too short to see the idempotency rows expire.
test('the orders of the soak test leave no rows after two days', async () => {
  await using dure = await testDure()
  const { orders, work } = shop(dure)
  await work()

  async function rowsAfter(count: number) {
    for (let i = 0; i < count; i++) {
      const order = { id: `o-${count}-${i}`, customer: 'c-1', amount: 1, isDeclined: false }
      await orders.start(order, { id: order.id, key: order.customer })
    }
    await dure.advance(HOUR_MS)
    expect((await countRows(dure))['idempotency rows']).toBeGreaterThan(count)
    await dure.advance(47 * HOUR_MS)
    return countRows(dure)
  }

  const afterOne = await rowsAfter(1)
  expect(await rowsAfter(20)).toEqual(afterOne)
})
