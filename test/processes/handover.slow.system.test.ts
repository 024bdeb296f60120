import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { TestCluster } from '../../src/cli/testing/command-line.ts'

let cluster: TestCluster
let records: string
beforeAll(async () => {
  cluster = await TestCluster.create()
  await cluster.up('--nodes', '3')
  records = join(cluster.directory, 'records.jsonl')
  writeFileSync(records, Array.from({ length: 90 }, (_, i) => `{"id":"k${i}"}\n`).join(''))
}, 120_000)
afterAll(() => cluster.dispose())

const run = (line: string) => cluster.run(...line.split(' '))
const importInto = (name: string) => cluster.run('import', records, '--key', '{id}', '--keyspace', name)
const count = async (name: string) =>
  (await run(`list --limit 1000 --json --keyspace ${name}`)).stdout.match(/"key"/g)?.length

const single = {
  newest: '--copy quorum --copies 1',
  siblings: '--copies 1 --conflicts siblings',
  alone: '--copy primary --copies 1',
}

test('import fills leaderless keyspaces, and refuses counters before it writes anything', async () => {
  for (const [name, options] of Object.entries(single)) {
    expect(await run(`keyspace create ${name} ${options}`)).toMatchObject({ code: 0 })
    expect(await importInto(name)).toMatchObject({ code: 0 })
    expect(await count(name)).toBe(90)
  }
  await run('keyspace create likes --type counter')
  expect((await importInto('likes')).stderr).toMatch(/is\s+a\s+counter/)
}, 120_000)

test('refusals describe the kind of keyspace', async () => {
  const refusals = {
    'put a 1 --keyspace likes': 'holds counters',
    'keyspace add newest a 1': 'type counter or set',
    'keyspace add alone a 1': 'has its own primary and stores plain values',
    'keyspace add plain a 1': 'is an ordinary keyspace',
  }
  for (const [line, message] of Object.entries(refusals))
    expect((await run(line)).stderr.replace(/\s+/g, ' ')).toContain(message)
}, 120_000)

test('a keyspace with more copies than nodes is created with a warning, which list and status repeat', async () => {
  const warning = 'keyspace wide has only 3 of 5 replicas, so writes are acknowledged by 3 nodes instead of 4'
  const created = await run('keyspace create wide --copies 5 --write 4')
  expect(created).toMatchObject({ code: 0, stderr: expect.stringContaining(warning) })
  for (const line of ['keyspace list', 'status'])
    await expect.poll(async () => (await run(line)).stderr).toContain(warning)
}, 120_000)

test('removing a healthy member keeps keyspaces with one replica, and names the guarantees that it weakens', async () => {
  await run('keyspace create logs --copy primary --acknowledge 3')
  const { copies } = await cluster.json('keyspace', 'where', 'alone')
  const removal = await cluster.json('member', 'remove', String(copies[0].node), '--timeout-ms', '60000')
  expect(removal.lost).toEqual([])
  expect(removal.weakened).toContainEqual(expect.objectContaining({ keyspace: 'logs', replicas: 2 }))
  for (const name of Object.keys(single)) expect(await count(name)).toBe(90)
}, 120_000)

test('a forced removal names a split keyspace that is left without a majority, and keyspace lost repeats it', async () => {
  const large = await TestCluster.create()
  try {
    await large.up('--nodes', '5')
    for (const line of [
      'keyspace create tenants --split directory',
      'keyspace place tenants acme --on 3,4,5',
      'kill 4',
      'kill 5',
    ]) {
      const done = await large.run(...line.split(' '), '--timeout-ms', '60000')
      expect(done, done.stderr).toMatchObject({ code: 0 })
    }
    const { lost } = await large.json('member', 'remove', '5', '--force', '--timeout-ms', '60000')
    expect(lost).toEqual([{ keyspace: 'tenants', kind: 'split', extent: 'some-keys' }])
    const shown = await large.run('keyspace', 'lost', 'tenants', '--timeout-ms', '60000')
    expect(shown.stderr).toContain('tenants lost some keys when node 5 was removed')
  } finally {
    await large.dispose()
  }
}, 180_000)
