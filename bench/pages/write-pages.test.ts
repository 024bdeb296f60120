import { appendFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { SUMMARY_PARTS } from '../benchmarks/benchmark.ts'
import { benchmarkNames } from '../benchmarks/catalogue.ts'
import { readOptions } from '../options.ts'
import type { Row } from '../summary/row.ts'
import { withTables } from './tables.ts'
import { FIGURES, PAGES, type Run, writeRun, writeSavedRun } from './write-pages.ts'

const FILES = [FIGURES, ...PAGES]
const machine = { cores: 8, processor: 'Test CPU', platform: 'linux x64', node: 'v24.0.0' }
const locks: Row = { part: 'locks', load: 'Locks', peer: 'etcd', unit: '/s', dure: 40, other: 10 }

/** A copy of the project's files, which are never written. */
let root: string
beforeEach(() => {
  root = temporaryDirectory('bench-pages')
  for (const path of FILES) cpSync(join(import.meta.dirname, '../..', path), join(root, path))
})

const read = (path: string = PAGES[0]): string => readFileSync(join(root, path), 'utf8')

const runOf = (version: string, rows: readonly Row[], args: readonly string[] = []): Run => ({
  version,
  settings: readOptions(args, ['summary']).settings,
  reports: [{ benchmark: 'summary', text: '', data: { machine, rows } }],
})

function save(run: unknown): string {
  writeFileSync(join(root, 'run.json'), JSON.stringify(run))
  return join(root, 'run.json')
}

test('the committed tables match the committed figures', () => {
  const before = FILES.map(read)
  writeSavedRun(root, join(root, FIGURES))
  expect(before, `rewrite them with: npm run bench -- --from ${FIGURES}`).toEqual(FILES.map(read))
})

test('each part is in one table, and the pages name every benchmark', () => {
  const shown = [...read().matchAll(/^<!-- bench: (.+) -->/gm)].flatMap(([, what]) => what!.split(','))
  expect(shown.toSorted()).toEqual(['machine', ...SUMMARY_PARTS].toSorted())
  const text = read() + readFileSync(join(import.meta.dirname, '../README.md'), 'utf8')
  const isNamed = (name: string) => shown.includes(name) || new RegExp(`(\`|-- )${name}[\` ]`).test(text)
  expect(benchmarkNames.filter((name) => !isNamed(name))).toEqual(['summary'])
})

test('a later sitting keeps the rows of an earlier one, each with its version', () => {
  expect(writeRun(root, runOf('8.0.0', [locks, { ...locks, peer: 'Redis', other: 80 }]))).toEqual([])
  const p99: Row = { part: 'counter', load: 'p99', peer: 'its median', unit: 'ms', dure: 6, other: 2 }
  writeSavedRun(root, save(runOf('9.0.0', [p99, { part: 'counter', load: 'Failed', unit: '', dure: 0 }])))
  expect(read()).toContain('| Locks | 40/s | etcd: 10/s; Redis: 80/s | 4×; **0.5×** | 8.0.0 |')
  expect(read()).toContain('| p99 | 6 ms | its median: 2 ms | 3× | 9.0.0 |\n| Failed | 0 | | | 9.0.0 |')
  expect(read()).toMatch(/Dure 8.0.0 and 9.0.0 on 8 cores \(Test CPU\).*: `locks`, `counter`\./)
  expect(read()).not.toContain('| Locks, 64 in flight')
})

test.each(['failed', 'unavailable'] as const)('a part that is %s keeps its rows, and says so', (kind) => {
  writeRun(root, runOf('8.0.0', [locks]))
  const broken: Row = { ...locks, peer: 'Redis', other: undefined, problem: { kind, message: 'no Redis' } }
  expect(writeRun(root, runOf('9.0.0', [{ ...locks, dure: 50 }, broken]))).toEqual([
    'locks was NOT updated: no Redis',
  ])
  expect(read()).toContain('| Locks | 40/s | etcd: 10/s | 4× | 8.0.0 |')
  expect(read()).toContain('The latest run of `locks` was incomplete')
  writeRun(root, runOf('9.0.0', [locks]))
  expect(read()).not.toContain('The latest run of `locks`')
})

test('a part that was never measured is named', () => {
  expect(withTables('<!-- bench: stall -->\n<!-- end -->', {})).toContain('`stall` has no figures yet.')
})

test('the READMEs show the worst loss, whether it is a rate or a time', () => {
  writeRun(root, runOf('9.0.0', [{ ...locks, dure: 1, other: 5_000 }]))
  expect(read('README.md')).toContain(
    "| Locks (Dure's worst loss) | 1/s | etcd: 5,000/s | **5000× worse** | 9.0.0 |",
  )
  writeRun(root, runOf('9.0.0', [{ ...locks, part: 'stall', load: 'Wait', unit: 'ms', dure: 60_000 }]))
  for (const path of ['README.md', 'README.ko.md']) {
    expect(read(path)).toContain('| 60,000 ms | etcd: 10 ms |')
    expect(read(path)).not.toContain('5,000/s')
  }
})

test('a row of the READMEs compares Dure with its best peer only, and says which is better', () => {
  const writes: Row = { ...locks, part: 'speed', load: 'Writes, 256 in flight' }
  writeRun(root, runOf('9.0.0', [writes, { ...writes, peer: 'Redis', other: 20 }]))
  expect(read('README.md')).toContain('| 40/s | Redis: 20/s | 2.0× better | 9.0.0 |')
  const wait: Row = { ...writes, unit: 'ms' }
  writeRun(root, runOf('9.0.0', [{ ...wait, peer: 'Redis', other: 400 }, wait]))
  expect(read('README.md')).toContain('| 40 ms | etcd: 10 ms | **4.0× worse** | 9.0.0 |')
})

test('a run that is not standard, or not a run of the summary, changes nothing', () => {
  const before = FILES.map(read)
  const run = runOf('9.0.0', [locks])
  for (const option of ['--quick', '--full', '--etcd-connections=2'])
    expect(() => writeSavedRun(root, save(runOf('9.0.0', [locks], [option])))).toThrow('repeat it without')
  expect(() => writeSavedRun(root, save({ ...run, version: undefined }))).toThrow('names the version')
  expect(() => writeSavedRun(root, save({ ...run, reports: [] }))).toThrow('no summary')
  expect(() => writeSavedRun(root, join(root, 'missing.json'))).toThrow('cannot be read')
  expect(() => writeRun(root, runOf('9.0.0', [{ ...locks, other: undefined }]))).toThrow('lacks a figure')
  expect(FILES.map(read)).toEqual(before)
})

test.each([
  ['<!-- bench: locks -->\nText\n<!-- bench: speed -->\n<!-- end -->\n', 'has no end'],
  ['<!-- bench: lock -->\n<!-- end -->\n', "names the part 'lock'"],
])('a wrong marker changes nothing: %j', (text, message) => {
  appendFileSync(join(root, 'README.ko.md'), text)
  const before = FILES.map(read)
  expect(() => writeRun(root, runOf('9.0.0', [locks]))).toThrow(message)
  expect(FILES.map(read)).toEqual(before)
})
