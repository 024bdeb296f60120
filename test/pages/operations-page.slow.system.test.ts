import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { blockKinds } from '../../src/proof/operations/block-kinds.ts'
import { keyspaceKinds } from '../../src/proof/operations/keyspace-kinds.ts'
import { mayLose, operationNames } from '../../src/proof/operations/operations-run.ts'
import { runOperationsSeed } from '../../src/proof/operations/run-operations-seed.ts'

const root = join(import.meta.dirname, '../..')
const PAGE = join(root, 'docs/operating/backup.md')
const kinds = [...keyspaceKinds, ...blockKinds()]

/** Rows of blocks that the workload does not write, and why. All of them are in the main log, like the rows that it does write. */
const notWritten: Readonly<Record<string, string>> = {
  '+breaker': 'the state of a circuit breaker, which expires',
  '+priority': 'the order of contended transactions, which expires',
  '+service': 'a registration, which ends with its process',
  '+instance': 'the record of a registration, which expires',
  '+request': 'needs an HTTP framework',
  '+retention': 'carried out by the server process',
  '+keep': 'exists only until the events of a topic have expired',
  '+database': 'needs SQL databases',
  '+shards': 'needs SQL databases',
  '+two-phase': 'needs SQL databases',
  '+outbox': 'needs Kafka',
  '+link-state': 'needs a second cluster',
  '+linked': 'needs a second cluster',
  '+tag': 'needs a second cluster',
}

test('every kind of row that a block stores is in the workload, or left out for a stated reason', () => {
  const sources = globSync(['src/{blocks,sql}/**/*.ts', 'src/ports/key-value/count-sessions.ts'], {
    cwd: root,
  }).filter((path) => !/\.test\.ts$|\/testing\//.test(path))
  const found = sources.flatMap(
    (path) => readFileSync(join(root, path), 'utf8').match(/(?<=['`])\+[a-z][a-z-]*/g) ?? [],
  )
  const known = [...kinds.flatMap(({ spaces = [] }) => spaces), ...Object.keys(notWritten)]
  expect([...new Set(found)].sort()).toEqual(known.sort())
})

test('the table shows every operation on every kind of data, and each cell holds in a simulated cluster', async () => {
  const { failure, verified } = await runOperationsSeed(1, {
    nodeCount: 3,
    operations: ['rolling restart', 'add', 'remove', 'replace', 'recover', 'backup and restore', 'drain'],
  })
  expect(failure).toBeUndefined()
  const resultOf = (name: string) => verified.find(({ operation }) => operation === name)!
  // Each of three nodes has all keyspaces with three replicas. A command that reported everything would pass the run.
  const singles = kinds.filter((kind) => kind.hasSingleReplicaWrites).map(({ name }) => name)
  expect(singles).toEqual(expect.arrayContaining([...resultOf('recover').named]))

  const resultsOf = (kind: (typeof kinds)[number]): string => {
    const byResult = Map.groupBy(operationNames, (operation) => {
      if (mayLose(operation, kind)) return 'Kept or reported'
      return resultOf(operation).kept.includes(kind.name) ? 'Kept' : 'Not verified'
    })
    return [...byResult].map(([result, operations]) => `**${result}:** ${operations.join(', ')}.`).join(' ')
  }
  // Kinds with the same results share a row.
  const rows = [...Map.groupBy(kinds, resultsOf)].map(([results, alike]) => [
    alike
      .map(({ title }) => title)
      .join(', ')
      .replaceAll(', keyspace `', ', `'),
    results,
  ])
  const head = ['Kind of data', 'Result of each operation']
  const table = [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
  const page = readFileSync(PAGE, 'utf8')
  const current = page.replace(/(<!-- table begin -->\n).*(<!-- table end -->)/s, `$1${table}$2`)
  if (process.env.DURE_REWRITE === '1') writeFileSync(PAGE, current)
  else expect(page).toBe(current)
})
