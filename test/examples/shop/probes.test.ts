import { expect, test } from 'vitest'
import { probeFeatures } from '../../../examples/shop/demo/probes.ts'
import type { Dure } from '../../../src/entries/index.ts'

async function statesWithout(dead: string) {
  const service = (name: string) => ({
    fetch: async () =>
      name === dead ? Promise.reject(new Error('down')) : Response.json({ missing: [], payment: 'closed' }),
  })
  const probes = await probeFeatures({ service } as unknown as Dure)
  return probes.filter(({ state }) => state !== 'works').map(({ feature, state }) => `${feature} ${state}`)
}

test('a dead service takes down only its own features', async () => {
  expect(await statesWithout('order')).toEqual(['orders fails'])
  expect(await statesWithout('payment')).toEqual(['payments fails'])
})
