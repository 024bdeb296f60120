import { readFileSync } from 'node:fs'
import { afterAll, beforeEach, describe, expect, test } from 'vitest'
import { Bank, ways } from '../../examples/bank/bank.ts'
import { bankService } from '../../examples/bank/service.ts'
import { open } from '../../src/entries/index.ts'
import { testDure } from '../../src/entries/testing.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const directory = temporaryDirectory('bank')
const dure = await open({ directory })
afterAll(() => dure.close())

test('the requests in the README get the responses that it shows', async () => {
  const readme = readFileSync(new URL('../../examples/bank/README.md', import.meta.url), 'utf8')
  const service = bankService(new Bank(dure))
  const lines = [
    ...readme.matchAll(/^curl (?:-X (\w+) )?localhost:9001(\S+)(?: -d '(.+?)')?(?: +# (.+))?$/gm),
  ]
  const answers: string[] = []
  for (const [, method, path, body] of lines) {
    const request = { method: method ?? (body ? 'POST' : 'GET'), ...(body && { body }) }
    answers.push(await (await service.request(path!, request)).text())
  }
  expect(answers).toHaveLength(5)
  expect(answers[3]).toBe(answers[2])
  expect(answers[4]).toBe(lines[4]![4])
})

describe.for(ways)('the bank of examples/bank, with %s', (way) => {
  // Several processes of a service: they share the store, and nothing else.
  const services = [1, 2, 3].map(() => bankService(new Bank(dure, way)))

  async function call(method: string, path: string, body?: unknown, service = services[0]!) {
    const text = typeof body === 'string' ? body : JSON.stringify(body)
    const response = await service.request(path, { method, ...(body !== undefined && { body: text }) })
    return { status: response.status, ...((await response.json()) as Record<string, unknown>) }
  }
  const transfer = (id: string, amount: number, rest = {}, service = services[0]) =>
    call('POST', '/transfers', { id: `${way}/${id}`, from: 'alice', to: 'bob', amount, ...rest }, service)

  beforeEach(async () => {
    for await (const { key } of dure.keyspace('accounts').list()) await dure.keyspace('accounts').delete(key)
    await call('PUT', '/accounts/alice', { balance: 100 })
    await call('PUT', '/accounts/bob', { balance: 0 })
  })

  test('moves money once, however often and wherever the same id arrives', async () => {
    const answers = await Promise.all(
      Array.from({ length: 12 }, (_, i) => transfer('rent', 30, {}, services[i % services.length])),
    )
    for (const answer of answers)
      expect(answer).toEqual({ status: 200, id: `${way}/rent`, from: 'alice', to: 'bob', amount: 30 })
    expect(await call('GET', '/accounts')).toEqual({
      status: 200,
      total: 100,
      balances: { alice: 70, bob: 30 },
    })
  })

  test('does not overdraw an account under concurrent transfers', async () => {
    const answers = await Promise.all(
      Array.from({ length: 12 }, (_, i) => transfer(`many-${i}`, 30, {}, services[i % services.length])),
    )
    expect(answers.filter(({ status }) => status === 200)).toHaveLength(3)
    expect(answers.filter(({ status }) => status === 409)).toHaveLength(9)
    expect(await call('GET', '/accounts/alice')).toEqual({ status: 200, balance: 10 })
  })

  test('refuses a repeated transfer again, even if the account now has enough money', async () => {
    const refused = { status: 409, refused: 'not enough money: alice has 100' }
    expect(await transfer('car', 101)).toMatchObject(refused)
    await call('PUT', '/accounts/carol', { balance: 500 })
    await transfer('loan', 500, { from: 'carol', to: 'alice' })
    expect(await transfer('car', 101)).toMatchObject(refused)
    expect(await transfer('car-2', 101)).toMatchObject({ status: 200 })
  })

  test('refuses malformed requests, and those that would create money', async () => {
    await transfer('first', 1)
    expect(await transfer('first', 2)).toMatchObject({ status: 422 })
    expect(await transfer('self', 1, { to: 'alice' })).toMatchObject({ status: 400 })
    expect(await transfer('negative', -1)).toMatchObject({ status: 400 })
    expect(await transfer('fraction', 0.5)).toMatchObject({ status: 400 })
    expect(await call('POST', '/transfers', '{')).toMatchObject({ status: 400 })
    expect(await transfer('ghost', 1, { to: 'ghost' })).toMatchObject({
      status: 409,
      refused: 'there is no account ghost',
    })
    expect(await call('GET', '/accounts/ghost')).toMatchObject({ status: 404 })
    expect(await call('PUT', '/accounts/alice', { balance: 1_000 })).toEqual({ status: 200, balance: 99 })
    expect(await call('GET', '/accounts')).toMatchObject({ total: 100 })
  })
})

test.for(ways)(
  'with %s, neither a repeat after a year nor a transfer to oneself changes a balance',
  async (way) => {
    await using store = await testDure()
    const bank = new Bank(store, way)
    await bank.openAccount('ann', 100)
    await bank.openAccount('ben', 0)
    const invoice = { id: 'invoice', from: 'ann', to: 'ben', amount: 30 }
    await bank.transfer(invoice)
    await store.advance(365 * 86_400_000)
    expect(await bank.transfer(invoice)).toEqual(invoice)
    expect(await bank.transfer({ ...invoice, id: 'self', to: 'ann' })).toHaveProperty('refused')
    expect(Object.fromEntries(await bank.balances())).toEqual({ ann: 70, ben: 30 })
  },
)
