import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { type Dure, open, type Step } from '../../../../src/entries/index.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const cases = ['read committed', 'repeatable read', 'serializable']
  .flatMap((level) => ['parallel', 'nested'].map((other) => ({ level, other })))
  .map((each, i) => ({ ...each, name: `order-${i}` }))

describe.runIf(requirePostgres())('a saga step that confirms in an SQL transaction', () => {
  const server = new PostgresServer()
  let dure: Dure
  beforeAll(async () => {
    await server.start()
    dure = await open({ engine: postgres({ url: server.url }) })
  })
  afterAll(async () => {
    await dure.close()
    await server[Symbol.asyncDispose]()
  })

  test.for(cases)('commits at $level after a $other step has ended', async ({ level, other, name }) => {
    await using cleanup = new AsyncDisposableStack()
    const tx = cleanup.adopt(new pg.Client(server.url), (client) => client.end())
    await tx.connect()
    const hasSnapshot = Promise.withResolvers<void>()
    const saga = dure.saga(name, async (steps) => {
      await steps.step('quote', () => {})
      const mail = () => steps.step('mail', () => hasSnapshot.promise)
      const parallel = other === 'parallel' ? mail() : undefined
      const invoice = async (step: Step) => {
        await tx.query(`begin isolation level ${level}; select`)
        hasSnapshot.resolve()
        await (parallel ?? mail())
        await dure.transact((own) => own.confirm(step, { result: 'invoiced' }), { tx })
        await tx.query('commit')
      }
      return steps.step('invoice', invoice, { attempts: 1 })
    })
    await saga.work()
    expect(await (await saga.start(undefined, { id: 'one' })).result()).toBe('invoiced')
  })
})
