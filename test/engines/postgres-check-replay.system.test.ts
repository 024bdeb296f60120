import { expect, test } from 'vitest'
import { open, type Steps } from '../../src/entries/index.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { ask } from './ask.ts'
import { PostgresServer, requirePostgres } from './postgres-server.ts'

const order = (isNew: boolean) => async (steps: Steps) => {
  if (isNew) await steps.receive('approval')
  await steps.step('pay', () => 'receipt', { undo() {} })
  await steps.receive('delivery')
}

test.runIf(requirePostgres())(
  'checkReplay works for a role that can only read',
  { timeout: 60_000 },
  async () => {
    await using server = new PostgresServer('fsync = off\n')
    await server.start()
    {
      await using production = await open({ engine: postgres({ url: server.url }) })
      const saga = production.saga('order', order(false))
      await saga.work()
      const run = await saga.start(undefined, { id: 'a' })
      await expect.poll(async () => (await run.state())?.waitsFor, { timeout: 20_000 }).toEqual(['delivery'])
    }
    await ask(
      server.url,
      `create role ci login; alter role ci set default_transaction_read_only = on;
    grant usage on schema dure to ci; grant select on all tables in schema dure to ci`,
    )
    const url = Object.assign(new URL(server.url), { username: 'ci' }).href
    const problems: string[] = []
    const log = (_: unknown, message: string) => void problems.push(message)
    {
      await using dure = await open({ engine: postgres({ url }), logger: { warn: log, error: log } })
      expect(await dure.saga('order', order(false)).checkReplay()).toMatchObject({ checked: 1, problems: [] })
      expect(await dure.saga('order', order(true)).checkReplay()).toMatchObject({
        problems: [{ id: 'a', step: 'approval' }],
      })
    }
    expect(problems).toEqual([])
  },
)
