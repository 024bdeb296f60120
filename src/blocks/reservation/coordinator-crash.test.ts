import { Hono } from 'hono'
import { expect, test } from 'vitest'
import { participant } from '../../integrations/hono.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

test('a participant process cancels the holds of a caller that has crashed', () => {
  const app = new Hono()
  return inVirtualTime(
    async ({ start, eventually }) => {
      const shop = start()
      const { dure } = start()
      const stock = dure.keyspace<number>('stock')
      await stock.put('cup', 1)
      const move = (by: number) => async (tx: Parameters<Parameters<typeof dure.transact>[0]>[0]) =>
        tx.put(stock, 'cup', (await tx.get(stock, 'cup')).value! + by)
      app.post('/hold', participant(dure, { try: move(-1), confirm: () => {}, cancel: move(1) }))
      const reserving = shop.dure.reserve('o-1', async (parts) => {
        await parts.try('http://stock/hold', {})
        await new Promise(() => {})
      })
      reserving.catch(() => undefined)
      await eventually(async () => (await stock.get('cup')).value, 0)
      shop.kill()
      await eventually(async () => (await stock.get('cup')).value, 1)
      expect(
        (
          await dure
            .saga('dure-reserve', () => {})
            .get('o-1')
            .state()
        )?.steps.at(-1)?.name,
      ).toMatch(/^cancel 1\.\d+$/)
    },
    async (url, init) => app.request(url, init),
  )
})
