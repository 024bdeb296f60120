import { execFile } from 'node:child_process'
import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { codeBlocks, listPages, readPage, runProgram, toldOutput } from './page.ts'
import { type PublicCall, readPublicCalls } from './public-calls.ts'

const root = join(import.meta.dirname, '../..')

const below = (heading: string, text: string): { readonly title: string; readonly part: string }[] =>
  text
    .split(new RegExp(`^${heading} `, 'm'))
    .slice(1)
    .map((part) => ({ title: part.slice(0, part.indexOf('\n')), part }))

const code = (part: string): string =>
  codeBlocks(part)
    .filter(({ language }) => language === 'ts' || language === 'js')
    .map((block) => block.code)
    .join('\n')

const readProgram = async (path: string) => ({ path, text: await readPage(path) })

/** The reference pages that have code. The code of each is one program. */
const reference = (await Promise.all(listPages('docs/reference').map(readProgram))).filter(
  ({ text }) => code(text) !== '',
)
/** Guides whose code is one program. */
const guides = await Promise.all(
  [
    'docs/operating/dashboard.md',
    'docs/guides/indexes.md',
    'docs/guides/blobs.md',
    'docs/guides/caching.md',
    'docs/learn/placement.md',
    'docs/learn/time.md',
    'docs/learn/crdt.md',
    'docs/learn/overload.md',
    'docs/guides/sagas.md',
    'docs/guides/reservations.md',
    'docs/guides/services.md',
    'docs/operating/traces.md',
    'docs/guides/event-sourcing.md',
    'docs/guides/databases.md',
    'docs/guides/two-databases.md',
    'docs/guides/shards.md',
  ].map(readProgram),
)
const programs = [...reference, ...guides]

describe.concurrent('the code of the pages prints what it says', () => {
  test.for(programs)('$path', async ({ text }) => {
    const program = code(text)
    expect(toldOutput(program)).not.toBe('')
    expect(await runProgram('program.ts', program)).toBe(toldOutput(program))
  })
})

test('the compiler accepts the code of the pages', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'dure-api-'))
  try {
    const names = programs.map(({ path }) => `${path.replaceAll('/', '-')}.ts`)
    await Promise.all(programs.map(({ text }, i) => writeFile(join(directory, names[i]!), code(text))))
    const sources = {
      dure: 'index',
      'dure/engines/etcd': 'etcd',
      'dure/engines/postgres': 'postgres',
      'dure/engines/cassandra': 'cassandra',
      'dure/engines/kafka': 'kafka',
      'dure/*': '*',
    }
    const paths = Object.entries(sources).map(([entry, file]) => [
      entry,
      [join(root, `src/entries/${file}.ts`)],
    ])
    const compilerOptions = {
      paths: Object.fromEntries(paths),
      typeRoots: [join(root, 'node_modules/@types')],
      noUnusedLocals: false,
      noUnusedParameters: false,
    }
    const settings = { extends: join(root, 'tsconfig.json'), compilerOptions, files: names, include: [] }
    await symlink(join(root, 'node_modules'), join(directory, 'node_modules'), 'junction')
    await writeFile(join(directory, 'package.json'), JSON.stringify({ type: 'module' }))
    await writeFile(join(directory, 'tsconfig.json'), JSON.stringify(settings))
    const compiler = join(root, 'node_modules/typescript/bin/tsc')
    const found = await promisify(execFile)(process.execPath, [compiler, '-p', directory]).catch(
      ({ stdout }: { stdout: string }) => ({ stdout }),
    )
    expect(found.stdout).toBe('')
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
})

/** These are public in TypeScript, but only Dure's internals call them. */
const ourOwn: Readonly<Record<string, readonly string[] | 'all'>> = {
  HistoryError: ['at', 'onLine'],
  IsolationHistory: 'all',
  Partitioner: 'all',
  PGliteDatabase: ['query', 'execProtocolRawStream', 'close'],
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
  if (!code(page).includes(`from '${entry}'`)) return false
  const word = new RegExp(`\\b${name}\\b`)
  if (type === undefined) return word.test(code(page))
  // Several types have methods of the same name. So a method counts only under a heading that names its type,
  // or when it is called on a variable named after the type, such as `dure` for `Dure`.
  const sections = below('##', page).filter(({ title }) => new RegExp(`\`${type}\\b`).test(title))
  const variable = type[0]!.toLowerCase() + type.slice(1)
  return sections.some(({ part }) => word.test(code(part))) || code(page).includes(`${variable}.${name}(`)
}

test('the reference has code for every function and method of the package', () => {
  const calls = readPublicCalls(root).filter((call) => !isOurOwn(call))
  expect(calls.length).toBeGreaterThan(100)
  const missing = calls.filter((call) => !reference.some(({ text }) => isShown(call, text)))
  const advice = missing.map(({ entry, type, name }) => {
    const where = `show it on a page in docs/reference/ that imports from '${entry}'`
    return type === undefined
      ? `${name}: ${where}`
      : `${type}.${name}: ${where}, under a "##" heading that names \`${type}\``
  })
  expect(advice).toEqual([])
})
