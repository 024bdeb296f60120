import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { compilePrograms, programOf, readPage, runProgram, toldOutput } from '../support/pages/page.ts'
import { programPages, reference } from '../support/pages/program-pages.ts'
import { type PublicCall, readPublicCalls } from '../support/project/public-calls.ts'
import { listOptions } from './options-listing.ts'

const root = join(import.meta.dirname, '../..')

const below = (heading: string, text: string): { readonly title: string; readonly part: string }[] =>
  text
    .split(new RegExp(`^${heading} `, 'm'))
    .slice(1)
    .map((part) => ({ title: part.slice(0, part.indexOf('\n')), part }))

describe.concurrent('the code of the pages prints the output that they show', () => {
  test.for(programPages)('$path', async ({ text }) => {
    const program = programOf(text)
    expect(toldOutput(program)).not.toBe('')
    expect(await runProgram('program.ts', program)).toBe(toldOutput(program))
  })
})

test('the compiler accepts the code of the pages', async () => {
  const files = programPages.map(({ path, text }) => [`${path.replaceAll('/', '-')}.ts`, programOf(text)])
  files.push(['scaling.ts', programOf(await readPage('docs/stores/scaling.md'))])
  expect(await compilePrograms(Object.fromEntries(files))).toBe('')
})

/** These are public in TypeScript, but only Dure's internals call them. */
const ourOwn: Readonly<Record<string, readonly string[] | 'all'>> = {
  AdminStores: 'all',
  HistoryError: ['at', 'onLine'],
  IsolationHistory: 'all',
  Partitioner: 'all',
  PGliteDatabase: ['query', 'execProtocolRawStream', 'close'],
  Raft: ['isNearlyCaughtUp', 'pathTo', 'stepWithCatchUp'],
  SimulatedNetwork: ['send', 'connect', 'disconnect', 'isReachable', 'hangUp'],
  SimulatedProcess: ['abort'],
  SimulatedService: ['replace'],
  Simulation: [
    'schedule',
    'reschedule',
    'cancel',
    'record',
    'recordMessage',
    'aborted',
    'diskFaultStruck',
    'mayDamage',
    'scheduleTick',
  ],
}

const isOurOwn = ({ type, name }: PublicCall): boolean => {
  const names = type === undefined ? undefined : ourOwn[type]
  return names === 'all' || names?.includes(name) === true
}

function isShown({ entry, type, name }: PublicCall, page: string): boolean {
  if (!programOf(page).includes(`from '${entry}'`)) return false
  const word = new RegExp(`\\b${name}\\b`)
  if (type === undefined) return word.test(programOf(page))
  // Several types have methods of the same name. So a method counts only under a heading that names its type,
  // or when it is called on a variable named after the type, such as `dure` for `Dure`.
  const sections = below('##', page)
    .flatMap((section) => [section, ...below('###', section.part)])
    .filter(({ title }) => new RegExp(`\`${type}\\b`).test(title))
  const variable = type[0]!.toLowerCase() + type.slice(1)
  return (
    sections.some(({ part }) => word.test(programOf(part))) ||
    programOf(page).includes(`${variable}.${name}(`)
  )
}

test('the reference has code for every function and method of the package', () => {
  const calls = readPublicCalls(root).filter((call) => !isOurOwn(call))
  expect(calls.length).toBeGreaterThan(100)
  const missing = calls.filter((call) => !reference.some(({ text }) => isShown(call, text)))
  const advice = missing.map(({ entry, type, name }) => {
    const where = `show it on a page in docs/reference/ that imports from '${entry}'`
    return type === undefined
      ? `${name}: ${where}`
      : `${type}.${name}: ${where}, under a heading that names \`${type}\``
  })
  expect(advice).toEqual([])
})

test('the listing of options has the types and doc comments of each entry', () => {
  const listing = listOptions(root)
  expect(listing).toContain('\n## `dure/engines/postgres`\n')
  expect(listing).toMatch(/^\| `concurrency` \| `number` \| 1 \| Maximum number of jobs/m)
  expect(listing).toMatch(/^### `OpenOptions`\n\n(\|.*\n)*\| `connect` \|/m)
  expect(listing).toMatch(/^\| `ttlMs` \(required\) \|/m)
  expect(listing.match(/^.*\| {2}\|$/gm), 'give these options a doc comment').toBeNull()
})
