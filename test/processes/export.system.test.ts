import { afterAll, beforeAll, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { testCluster } from '../../src/proof/clusters/start-test-cluster.ts'
import type { TestCluster } from '../../src/proof/clusters/test-cluster.ts'

let cluster: TestCluster
beforeAll(async () => {
  cluster = await testCluster({ nodes: 3 })
}, 60_000)
afterAll(() => cluster.close())

async function run(args: string, stdin = ''): Promise<string> {
  const where = ['--connect', cluster.addresses.join(), '--timeout-ms', '30000']
  const { code, stdout, stderr } = await runInProcess([...args.split(' '), ...where], {
    stdin,
    connect: connectRemote,
  })
  expect(code, stderr).toBe(0)
  return stdout
}

const line = (key: string, json: string, more = ''): string =>
  `{"key":"${key}","encoding":"json","value":${json}${more}}\n`
const values = `${line('a', '{"id":9007199254740993}')}{"key":"b","encoding":"base64","value":"/wA="}\n`

test.for([
  ['split', '--split ring --partitions 2', values],
  ['primary', '--copy primary', values],
  ['quorum', '--copy quorum', values],
  ['counter', '--type counter', line('a', '-7') + line('b', '0') + line('c', '9007199254740991')],
  ['set', '--type set', line('a', '[]') + line('b', '["x"]') + line('c', '[1]')],
] as const)(
  'a %s keyspace exports what it imported, also after a second import',
  { timeout: 90_000 },
  async ([name, flags, lines]) => {
    await run(`keyspace create ${name} ${flags}`)
    for (let round = 0; round < 2; round++) {
      await run(`import - --keyspace ${name}`, lines)
      expect(await run(`export --keyspace ${name}`)).toBe(lines)
    }
  },
)

test('an import replaces the value of a counter or a set', { timeout: 90_000 }, async () => {
  for (const [type, json] of [
    ['counter', '5'],
    ['set', '["y"]'],
  ] as const) {
    await run(`keyspace create changed-${type} --type ${type}`)
    await run(`keyspace add changed-${type} a 3`)
    await run(`import - --keyspace changed-${type}`, line('a', json))
    expect(await run(`export --keyspace changed-${type}`)).toBe(line('a', json))
  }
})

test('all siblings of a key are imported and exported', { timeout: 90_000 }, async () => {
  await run('keyspace create carts --conflicts siblings')
  const lines = line(
    'a',
    '1',
    ',"siblings":[{"encoding":"text","value":"2"},{"encoding":"text","value":"3"}]',
  )
  for (let round = 0; round < 2; round++) {
    await run('import - --keyspace carts', lines)
    const { value, siblings } = JSON.parse(await run('export --keyspace carts'))
    expect([value, ...siblings.map((other: { value: string }) => Number(other.value))].toSorted()).toEqual([
      1, 2, 3,
    ])
  }
  await run('import - --drop-siblings', lines)
  expect(await run('export')).toBe(line('a', '1'))
})
