import { execFile } from 'node:child_process'
import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { codeBlocks, readPage, runProgram, toldOutput } from './page.ts'
import { type PublicCall, readPublicCalls } from './public-calls.ts'

const root = join(import.meta.dirname, '../..')
const page = await readPage('docs/api.md')

const below = (heading: string, text: string): { readonly title: string; readonly part: string }[] =>
  text
    .split(new RegExp(`^${heading} `, 'm'))
    .slice(1)
    .map((part) => ({ title: part.slice(0, part.indexOf('\n')), part }))

const code = (part: string): string =>
  codeBlocks(part)
    .filter(({ language }) => language !== 'sh')
    .map((block) => block.code)
    .join('\n')

/** The part of the page below each entry of the package, whose code is one program. */
const entries = below('##', page).map(({ title, part }) => ({ entry: title.replaceAll('`', ''), part }))
/** Other pages whose code is one program. */
const pages = await Promise.all(
  [
    'docs/placement.md',
    'docs/time.md',
    'docs/crdt.md',
    'docs/sagas.md',
    'docs/reservations.md',
    'docs/services.md',
    'docs/traces.md',
    'docs/event-sourcing.md',
    'docs/databases.md',
    'docs/two-databases.md',
    'docs/shards.md',
  ].map(async (path) => ({
    entry: path,
    part: await readPage(path),
  })),
)
const programs = [...entries, ...pages]

describe.concurrent('the code of the pages prints what it says', () => {
  test.for(programs)('$entry', async ({ part }) => {
    const program = code(part)
    expect(toldOutput(program)).not.toBe('')
    expect(await runProgram('program.ts', program)).toBe(toldOutput(program))
  })
})

test('the compiler accepts the code of the pages', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'dure-api-'))
  try {
    const names = programs.map(({ entry }) => `${entry.replaceAll('/', '-')}.ts`)
    await Promise.all(programs.map(({ part }, i) => writeFile(join(directory, names[i]!), code(part))))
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
    await symlink(join(root, 'node_modules'), join(directory, 'node_modules'))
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

/** Public to the language alone: Dure's own parts call them. */
const ourOwn: Readonly<Record<string, readonly string[] | 'all'>> = {
  HistoryError: ['at', 'onLine'],
  IsolationHistory: 'all',
  SimulatedNetwork: ['send', 'connect', 'disconnect', 'isReachable', 'hangUp'],
  SimulatedProcess: ['abort'],
  SimulatedService: ['replace'],
  Simulation: [
    ...['schedule', 'reschedule', 'cancel', 'record', 'recordMessage', 'aborted'],
    ...['diskFaultStruck', 'mayDamage'],
  ],
}

const isOurOwn = ({ type, name }: PublicCall): boolean => {
  const names = type === undefined ? undefined : ourOwn[type]
  return names === 'all' || names?.includes(name) === true
}

test('docs/api.md has code for every function and method of the package', () => {
  const calls = readPublicCalls(root).filter((call) => !isOurOwn(call))
  expect(calls.length).toBeGreaterThan(100)
  const isShown = ({ entry, type, name }: PublicCall): boolean => {
    const part = entries.find((each) => each.entry === entry)?.part ?? ''
    if (type === undefined) return new RegExp(`\\b${name}\\b`).test(code(part))
    // Others have methods of the same name: below a heading that names the type, or called on `dure` for `Dure`.
    const ofType = below('###', part).filter(({ title }) => new RegExp(`\`${type}\\b`).test(title))
    const variable = type[0]!.toLowerCase() + type.slice(1)
    return (
      ofType.some((each) => new RegExp(`\\b${name}\\b`).test(code(each.part))) ||
      code(part).includes(`${variable}.${name}(`)
    )
  }
  const missing = calls.filter((call) => !isShown(call))
  const advice = missing.map(({ entry, type, name }) =>
    type === undefined
      ? `${name}: show it below "## \`${entry}\`"`
      : `${type}.${name}: show it below "## \`${entry}\`", under a heading that names \`${type}\``,
  )
  expect(advice).toEqual([])
})
