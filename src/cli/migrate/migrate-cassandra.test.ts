import { expect, test } from 'vitest'
import { exitCodes } from '../exit-code.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const args = [
  'migrate',
  '--sql',
  '--cassandra',
  "cassandra://127.0.0.1:9042/shop?buckets=8&dataCenter=o'hare",
]

test('the schema is printed without a connection', async () => {
  expect(await runInProcess(args)).toEqual({
    code: 0,
    stderr: '',
    stdout: `create keyspace if not exists "shop"
  with replication = { 'class': 'NetworkTopologyStrategy', 'o''hare': 3 };

create table if not exists "shop".items
  (bucket int, key blob, value blob, version bigint, writers blob, primary key (bucket, key))
  with comment = 'dure 1: 8 buckets, strong';
`,
  })
})

test.for(['--schema', '--role'])('%s is refused instead of ignored', async (flag) => {
  const { code, stderr } = await runInProcess([...args, flag, 'app'])
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining(`${flag} is for PostgreSQL`)])
})
