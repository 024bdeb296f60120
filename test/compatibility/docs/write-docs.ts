/**
 * Records the code of a release's README and docs, and what it does on that release:
 * `node scripts/run.js test/compatibility/docs/write-docs.ts 7cdaf104`
 *
 * It needs the commit in the clone's history, and PostgreSQL. It prints each program that it leaves out, with the reason. Check
 * those that do not end, because a busy machine causes that too.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { listPages, programOf, toldOutput, withClose } from '../../support/pages/page.ts'
import { checkOut } from '../../support/releases/check-out.ts'
import { PostgresServer } from '../../support/servers/postgres-server.ts'
import { needsDatabase, type PageProgram, runSelfContained, writeReleasedDocs } from './released-docs.ts'
import { moduleOf, parses, scriptsOf, typeErrorsOf } from './type-errors.ts'

const [commit] = process.argv.slice(2)
if (commit === undefined) throw new Error('name the commit: write-docs.ts 7cdaf104')

/** A program that starts a worker or a server may never end. */
const TIMEOUT_MS = 180_000
const CONCURRENCY = 2
/** The compiler's errors for a name or a module that is missing, and for a name that is defined twice. */
const INCOMPLETE = /^TS(2300|2304|2307|2451|2552|18004):/
/** Such a program would write outside its temporary directory. */
const ABSOLUTE_DIRECTORY = /directory: ['"`][/~]/

/** A chapter's first program leaves a worker running, which a reader ends after it has printed its output. */
const closingWhenIdle = (code: string): string =>
  needsDatabase(code)
    ? code.replace(/\nawait dure\.close\(\)$/, '\nawait dure.close({ whenIdle: true })')
    : code

await using server = new PostgresServer()
await server.start()
using release = checkOut(commit)
const checkout = release.directory
const pages = ['README.md', ...listPages('docs', checkout)]
  // A translation has the same code as its original.
  .filter((path) => !path.endsWith('.ko.md'))
  .map((path) => ({ path, text: readFileSync(join(checkout, path), 'utf8') }))
  .filter(({ text }) => scriptsOf(text).length > 0)
  .map(({ path, text }) => ({
    path,
    module: moduleOf(text),
    whole: { title: path, code: closingWhenIdle(programOf(text)) },
    blocks: scriptsOf(text).map(({ line, code }) => ({
      title: `${path}:${line}`,
      code: closingWhenIdle(withClose(code)),
    })),
  }))

const candidates = pages
  .flatMap(({ whole, blocks }) => (blocks[0]!.code === whole.code ? [whole] : [whole, ...blocks]))
  .filter(({ code }) => /from 'dure[/']/.test(code) && parses(code) && !ABSOLUTE_DIRECTORY.test(code))
const errors = await typeErrorsOf(
  [...pages.map(({ module }) => module), ...candidates.map(({ code }) => code)],
  checkout,
)
const modules = pages.map(({ path, module }, at) => ({
  path,
  code: module,
  knownErrors: [...new Set(errors[at]!.map(({ position }) => position))],
}))
const complete = new Set(
  candidates.filter((_, at) => !errors[pages.length + at]!.some(({ message }) => INCOMPLETE.test(message))),
)

const programs: PageProgram[] = []
const remaining = pages.values()
await Promise.all(
  Array.from({ length: CONCURRENCY }, async () => {
    for (const { whole, blocks } of remaining) {
      if (await record(whole)) continue
      for (const block of blocks) await record(block)
    }
  }),
)
programs.sort((a, b) => a.title.localeCompare(b.title, 'en'))
writeReleasedDocs(commit, { modules, programs })
const blockCount = pages.flatMap(({ blocks }) => blocks).length
process.stdout.write(`${blockCount} blocks on ${modules.length} pages, and ${programs.length} programs\n`)

async function record(candidate: PageProgram): Promise<boolean> {
  if (!complete.has(candidate)) return false
  try {
    const output = await runSelfContained(candidate.code, {
      checkout,
      serverUrl: server.url,
      timeoutMs: TIMEOUT_MS,
    })
    programs.push(output === toldOutput(candidate.code) ? { ...candidate, output } : candidate)
    return true
  } catch (error) {
    const { killed, stderr } = error as { killed: boolean; stderr: string }
    const reason = killed
      ? 'it does not end'
      : (/^(the program is|\w*Error).*/m.exec(stderr)?.[0] ?? 'it fails')
    process.stdout.write(`${candidate.title}: ${reason}\n`)
    return false
  }
}
