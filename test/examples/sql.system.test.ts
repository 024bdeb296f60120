import { PostgresDialect } from 'kysely'
import { expect, test } from 'vitest'
import { shop, tables } from '../../examples/sql/shop.ts'
import { testDure } from '../../src/entries/testing.ts'
import { newPGlite } from '../application/pglite.ts'

test('an order that is sent twice is stored once', { timeout: 120_000 }, async () => {
  await using dure = await testDure({ sql: newPGlite })
  for (const text of tables) await dure.sql.query(text)
  const dialect = new PostgresDialect({ pool: dure.sql })
  const app = shop(() => ({ writes: dialect, reads: dialect }))
  for (const id of ['o-1', 'o-1', 'o-2'])
    expect((await app.request(`/orders/ann/${id}/tea`, { method: 'POST' })).status).toBe(201)
  expect(await (await app.request('/orders/ann')).json()).toHaveLength(2)
})
