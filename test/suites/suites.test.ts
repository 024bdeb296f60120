import { describe, expect, test } from 'vitest'
import { kindOf } from './kinds.ts'
import { runsFile, unexpectedSkips } from './suite.ts'
import { RUN_BEFORE_CI_SUITES, tiers, variants } from './suites.ts'
import { listTestFiles } from './test-files.ts'

const files = listTestFiles()
const [ci, long] = [tiers.ci!, tiers.long!]
const suitesOf = (tier: typeof ci, file: string) =>
  tier.suites.filter((suite) => !variants.includes(suite) && runsFile(suite, file))

test('every test file belongs to exactly one long suite, apart from the variants', () => {
  expect(files).toContain('test/suites/suites.test.ts')
  expect(files.filter((file) => suitesOf(long, file).length !== 1)).toEqual([])
})

test('CI runs no file twice', () => {
  const runsEarlier = (file: string) =>
    kindOf(file) === 'quick' || RUN_BEFORE_CI_SUITES.some((path) => file.startsWith(path))
  expect(files.filter((file) => suitesOf(ci, file).length + Number(runsEarlier(file)) > 1)).toEqual([])
})

test('a machine that leaves out the slow suite still tests every engine, and all old data', () => {
  const always = files.filter((file) =>
    suitesOf(ci, file).some((suite) => suite.startsWithinMs === undefined),
  )
  const engines = ['postgres-conformance', 'etcd-conformance', 'kafka', 'mariadb-replicas', 'mysql-smoke']
  const oldData = files.filter((file) => file.startsWith('test/promises/data/') && kindOf(file) !== 'quick')
  expect(always).toEqual(
    expect.arrayContaining([...engines.map((name) => `test/engines/${name}.system.test.ts`), ...oldData]),
  )
})

test('every path of a suite selects a test file', () => {
  const paths = [...ci.suites, ...long.suites].flatMap(({ paths = [], except = [] }) => [...paths, ...except])
  expect(paths.filter((path) => !files.some((file) => file.startsWith(path)))).toEqual([])
})

describe('in the long suites, a skip', () => {
  const unexpectedIn = (name: string, skip: string) =>
    unexpectedSkips(long, long.suites.find((suite) => suite.name === name)!, [skip])

  test('is a failure unless it is listed', () => {
    const skip = 'test/engines/cassandra.system.test.ts > three nodes of a real Cassandra > a test'
    expect(unexpectedIn('cassandra', skip)).toEqual([skip])
  })

  test('that is listed for one suite still fails another', () => {
    const skip = 'test/engines/etcd-watch.system.test.ts > a test (3.4.23 may tell of progress too early)'
    expect(unexpectedIn('system', skip)).toEqual([])
    expect(unexpectedIn('etcd-newest', skip)).toEqual([skip])
  })
})
