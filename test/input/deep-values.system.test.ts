import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { bytesCodec, type Dure, limits, open } from '../../src/entries/index.ts'
import { stringifyAnyDepth } from '../../src/foundation/json/json-depth.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'

const nested = (depth: number, inner = '0') =>
  `${'['.repeat(depth - 1)}{"a":${inner}}${']'.repeat(depth - 1)}`
const refusal = { code: 'invalid', message: expect.stringContaining('1000 levels') }
const tooDeep = [limits.valueDepthMax + 1, 200_000]

let cluster: ProcessCluster
let dure: Dure
beforeAll(async () => {
  cluster = await ProcessCluster.start({ nodeCount: 1 })
  dure = await open({ connect: cluster.addresses })
})
afterAll(async () => {
  await dure.close()
  await cluster[Symbol.asyncDispose]()
})
const run = (args: readonly string[], stdin = '') =>
  runInProcess([...args, '--connect', cluster.addresses[0]!], { stdin, connect: connectRemote })

test.for(tooDeep)('every block refuses a value of %i levels', async (depth) => {
  const value: unknown = JSON.parse(nested(depth))
  const keyspace = dure.keyspace('refused')
  const saga = dure.saga('refused', () => {})
  const streams = dure.eventStore('streams', { initial: 0, evolve: (state: number, _: object) => state })
  for (const write of [
    () => keyspace.put('a', value),
    () => keyspace.put('a', { toJSON: () => value }),
    () => dure.transact((tx) => tx.put(keyspace, 'a', value)),
    () => dure.queue('refused').add(value),
    () => dure.topic('refused').publish(value),
    () => saga.start(value, { id: 'a' }),
    () => streams.decide('a', () => [{ type: 'added', value }]),
  ])
    await expect(write(), String(write)).rejects.toMatchObject(refusal)
})

test.for(tooDeep)('HTTP, dure put and dure import refuse a value of %i levels', async (depth) => {
  const body = ` ${nested(depth)}`
  for (const method of ['PUT', 'POST']) {
    const response = await cluster.fetch(1, '/v1/keys/a', { method, body })
    expect([response.status, await response.json()]).toMatchObject([400, refusal])
  }
  const refused = { code: 64, stderr: refusal.message }
  expect(await run(['put', 'a', '-'], body)).toMatchObject(refused)
  expect(await run(['import', '-', '--key', '{id}'], `{"id":1,"b":{"id":2},"c":${body}}`)).toMatchObject(
    refused,
  )
})

test('the limit itself, wide values, brackets in strings and bytes that are not JSON are accepted', async () => {
  const brackets = '['.repeat(5_000)
  const values = [
    nested(limits.valueDepthMax),
    `[${'[],'.repeat(5_000)}0]`,
    JSON.stringify([`\\"${brackets}`]),
  ]
  for (const json of values) {
    await dure.keyspace('accepted').put('a', JSON.parse(json))
    expect(JSON.stringify((await dure.keyspace('accepted').get('a')).value)).toBe(json)
  }
  for (const body of [...values, brackets])
    expect((await cluster.fetch(1, '/v1/keys/a?keyspace=accepted', { method: 'PUT', body })).status).toBe(200)
})

test('a deep value that is already stored can be read in every way', async () => {
  const json = `{"deep":${nested(20_000)},"n":1}`
  const from = await dure.cursor()
  await dure.keyspace('old', { codec: bytesCodec }).put('a', Buffer.from(json))
  const old = dure.keyspace<{ n: number }>('old')
  expect((await old.get('a')).value?.n).toBe(1)
  expect((await old.query({ sort: 'deep,n' })).entries.length).toBe(1)
  for await (const { key } of old.watch({ from })) if (key === 'a') break
  for (const format of [[], ['--json']]) {
    for (const command of [
      ['query', 'old', '--where', 'n = 1 or deep contains 1', '--sort', 'deep'],
      ['query', 'old', '--select', 'deep,n'],
      ['get', 'a', '--keyspace', 'old'],
      ['list', '--keyspace', 'old'],
    ]) {
      const { code, stdout, stderr } = await run([...command, ...format])
      expect([code, stdout.includes(json)], `${command} ${stderr}`).toEqual([0, true])
    }
  }
  for (const path of ['/v1/keys/a?keyspace=old', '/v1/range?keyspace=old'])
    expect((await cluster.fetch(1, path)).status).toBe(200)
})

test('a deep value is printed as JSON.stringify would print it', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const json = nested(20_000, JSON.stringify(value))
      return stringifyAnyDepth(JSON.parse(json)) === json
    }),
    { numRuns: 20 },
  )
})
