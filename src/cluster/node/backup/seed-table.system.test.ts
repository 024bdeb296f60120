import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { groupId, logIndex, nodeId, term } from '../../../foundation/ids.ts'
import { openLmdbTables } from '../../storage/table/lmdb/lmdb-table-store.ts'
import type { Row, TableStore } from '../../storage/table/table.ts'
import { ResumingSeeder } from './seed-table.ts'

const membership = {
  voters: [nodeId(1)],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}
const position = { index: logIndex(7), term: term(1), membership }
const row = (key: string, value = 'old'): Row => ({ key: utf8(key), value: utf8(value) })

test('a resumed table holds exactly the rows of the last attempt', { timeout: 60_000 }, async () => {
  const directory = temporaryDirectory('seed')
  const abort = (error: Error) => expect.unreachable(error.message)
  const tables = await new Promise<TableStore>((resolve, reject) =>
    openLmdbTables({ directory, abort }, (error, opened) => (opened ? resolve(opened) : reject(error))),
  )
  onTestFinished(() => new Promise<void>((resolve) => tables.close(resolve)))
  const table = tables.open(groupId(0), membership)
  // Use more stale rows than one commit can remove (10,000), so that removing them takes two commits.
  const stale = Array.from({ length: 10_050 }, (_, i) => row(`b${10_000 + i}`))
  await new ResumingSeeder(table, position, () => {}).add([row('a'), ...stale, row('c'), row('d'), row('z')])
  expect(table.durablePosition.index).toBe(0)

  const kept: string[] = []
  const seeder = new ResumingSeeder(table, position, ({ key }) => kept.push(text(key)))
  await seeder.add([row('a'), row('c'), row('d', 'new')])
  await seeder.change([row('b', 'new')])
  await seeder.add([row('e', 'new')])
  await seeder.finish([row('f', 'new')])
  const found = [...table.scan(utf8(''), undefined)].map(({ key, value }) => `${text(key)} ${text(value)}`)
  expect(found).toEqual(['a old', 'b new', 'c old', 'd new', 'e new', 'f new'])
  expect(kept).toEqual(['a', 'c'])
  expect(table.durablePosition).toEqual(position)
})
