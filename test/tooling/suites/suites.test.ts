import { describe, expect, test } from 'vitest'
import { kindOf } from './kinds.ts'
import { runsFile, type Selection, unexpectedSkips } from './suite.ts'
import { runBeforeCiSuites, tiers, variants } from './suites.ts'
import { listTestFiles } from './test-files.ts'

const files = listTestFiles()
const [ci, long] = [tiers.ci!, tiers.long!]
const suitesOf = (tier: typeof ci, file: string) =>
  tier.suites.filter((suite) => !variants.includes(suite) && runsFile(suite, file))

test('every test file belongs to exactly one long suite, apart from the variants', () => {
  expect(files).toContain('test/tooling/suites/suites.test.ts')
  expect(files.filter((file) => suitesOf(long, file).length !== 1)).toEqual([])
})

test('CI runs no file twice', () => {
  const runsEarlier = (file: string) => kindOf(file) === 'quick' || runsFile(runBeforeCiSuites, file)
  expect(files.filter((file) => suitesOf(ci, file).length + Number(runsEarlier(file)) > 1)).toEqual([])
})

test('a machine that leaves out the slow suite still tests every engine, and all old data', () => {
  const always = files.filter((file) =>
    suitesOf(ci, file).some((suite) => suite.startsWithinMs === undefined),
  )
  const engines = [
    'engines/postgres/conformance/conformance',
    'engines/etcd/conformance',
    'engines/kafka/topics/topics',
    'sql/mariadb/replicas',
    'sql/mysql/smoke',
  ]
  const oldData = files.filter(
    (file) => file.startsWith('test/compatibility/data/') && kindOf(file) !== 'quick',
  )
  expect(always).toEqual(
    expect.arrayContaining([...engines.map((name) => `test/${name}.system.test.ts`), ...oldData]),
  )
})

const pathsOf = ({ paths = [], except = [] }: Selection): string[] => [...paths, ...except.flatMap(pathsOf)]
const paths = [...ci.suites, ...long.suites].flatMap(pathsOf)

test('a suite selects the tests in test/ by folder', () => {
  expect(paths.filter((path) => path.startsWith('test/') && !path.endsWith('/'))).toEqual([])
})

test('every path of a suite selects a test file', () => {
  expect(paths.filter((path) => !files.some((file) => file.startsWith(path)))).toEqual([])
})

describe('in the long suites, a skip', () => {
  const unexpectedIn = (name: string, skip: string) =>
    unexpectedSkips(long, long.suites.find((suite) => suite.name === name)!, [skip])

  test('is a failure unless it is listed', () => {
    const skip = 'test/engines/cassandra/cassandra.system.test.ts > three nodes of a real Cassandra > a test'
    expect(unexpectedIn('cassandra', skip)).toEqual([skip])
  })

  test('that is listed for one suite still fails another', () => {
    const skip = 'test/engines/etcd/watch.system.test.ts > a test (3.4.23 may tell of progress too early)'
    expect(unexpectedIn('system', skip)).toEqual([])
    expect(unexpectedIn('etcd-newest', skip)).toEqual([skip])
  })
})
