import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { open, type Steps } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { ask } from '../../support/servers/ask.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const order = (isNew: boolean) => async (steps: Steps) => {
  if (isNew) await steps.receive('approval')
  await steps.step('pay', () => 'receipt', { undo() {} })
  await steps.receive('delivery')
}

const page = readFileSync(new URL('../../../docs/reference/saga.md', import.meta.url), 'utf8')
const GRANTS = /```sql\n(grant usage on schema dure to ci;[^`]*)```/.exec(page)![1]!

test.runIf(requirePostgres()).for([
  ['by default', ''],
  ['with read-only transactions', 'alter role ci set default_transaction_read_only = on'],
  ['where PUBLIC may not execute functions', 'revoke execute on all functions in schema dure from public'],
] as const)(
  'the documented role can run checkReplay without a warning, and cannot write, %s',
  { timeout: 60_000 },
  async ([, hardening]) => {
    await using server = new PostgresServer('fsync = off\n')
    await server.start()
    {
      await using production = await open({ engine: postgres({ url: server.url }) })
      const saga = production.saga('order', order(false))
      await saga.work()
      const run = await saga.start(undefined, { id: 'a' })
      await expect.poll(async () => (await run.state())?.waitsFor, { timeout: 20_000 }).toEqual(['delivery'])
      await production.keyspace('sessions').put('a', 1, { ttlMs: 3_600_000 })
    }
    await ask(server.url, `create role ci login; ${hardening}`)
    const url = Object.assign(new URL(server.url), { username: 'ci' }).href
    const problems: string[] = []
    const log = (_: unknown, message: string) => void problems.push(message)
    const check = async (isNew: boolean) => {
      await using dure = await open({ engine: postgres({ url }), logger: { warn: log, error: log } })
      return await dure.saga('order', order(isNew)).checkReplay()
    }
    await expect(check(false)).rejects.toThrow('A role that only reads')

    await ask(server.url, GRANTS)
    // A client tries to remove an expired key before it reads.
    await ask(
      server.url,
      `update dure.entry set due = now() - interval '1 minute' where due is not null; delete from dure.swept`,
    )
    expect(await check(false)).toMatchObject({ checked: 1, problems: [] })
    expect(await check(true)).toMatchObject({ problems: [{ id: 'a', step: 'approval' }] })
    expect(problems).toEqual([])
    // A `security definer` function writes with the privileges of its owner.
    const definers = `select proname from pg_proc
      where pronamespace = 'dure'::regnamespace and prosecdef and has_function_privilege('ci', oid, 'execute')`
    expect(await ask(server.url, definers)).toEqual([])
  },
)
