import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crashTest } from 'dure/testing'
import { defineOrders, type Services } from './orders.ts'

/** Records each call once for its key, as real services with idempotency keys do. */
function fakeServices() {
  const calls = new Map<string, string>()
  const record = (name: string) => async (_: unknown, key: string) => void calls.set(key, name)
  const services: Services = {
    sendMail: record('mail'),
    charge: record('charge'),
    refund: record('refund'),
    ship: record('ship'),
  }
  return { services, calls }
}

test('an order is mailed, charged, shipped and counted once, whatever crashes', async () => {
  // Runs the scenario again for every write of the application, and kills it there.
  await crashTest({
    setup: fakeServices,
    app: (dure, { services }) => defineOrders(dure, services).work(),
    run: (dure, { services }) => defineOrders(dure, services).place('o-1', { item: 'tea', cents: 450 }),
    async check(dure, { services, calls }) {
      assert.deepEqual([...calls.values()].sort(), ['charge', 'mail', 'ship'])
      assert.equal((await defineOrders(dure, services).totals.get('cents')).value, 450)
    },
  })
})
