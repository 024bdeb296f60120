import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { codeBlocks, programOf, readPage } from '../../support/pages/page.ts'
import { programPages } from '../../support/pages/program-pages.ts'
import { previousRelease } from '../../support/releases/release.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { editModule, editProgram, invalidEdits } from './apply-edits.ts'
import {
  needsDatabase,
  type PageModule,
  type PageProgram,
  readReleasedDocs,
  runSelfContained,
} from './released-docs.ts'
import { moduleOf, newErrors, type TypeProblem, typeErrorsOf } from './type-errors.ts'
import { upgradeEdits } from './upgrade-edits.ts'

const TIMEOUT_MS = 300_000
const released = readReleasedDocs(previousRelease)
/** Each edit, with the list that lacks it. */
const omissions = upgradeEdits.map((edit) => ({
  ...edit,
  others: upgradeEdits.filter((other) => other !== edit),
}))
/** `unit-testing-page.slow.system.test.ts` runs these blocks, which start PGlite. */
const sqlExamples = codeBlocks(await readPage('docs/testing/unit-testing.md')).filter(
  ({ language }) => language === 'ts',
)

test('each edit follows an upgrade step of the changelog, and matches its code', async () => {
  expect(invalidEdits(upgradeEdits, released, await readPage('CHANGELOG.md'))).toEqual([])
})

describe('the types of the code blocks', () => {
  /** A page of a release that had `queue.push`. Its fragment does not define `send`, which was an error then too. */
  const broken = {
    path: 'page.md',
    code: moduleOf(
      [
        '```ts\nconst mails = dure.queue<string>("mails")\n```',
        'Add a job:',
        '```ts\nsend(await mails.push("hello"))\n```',
      ].join('\n'),
    ),
    knownErrors: ['6,1'],
  }
  const modules = released.modules.map((module) => editModule(module, upgradeEdits))
  const lackingAnEdit = omissions.flatMap(({ module: path, from, others }) =>
    released.modules
      .filter((module) => module.path === path)
      .map((module) => ({ from, ...editModule(module, others) })),
  )
  const codes = [...new Set([broken, ...modules, ...lackingAnEdit].map(({ code }) => code))]
  let errors: TypeProblem[][]
  beforeAll(async () => {
    errors = await typeErrorsOf(codes)
  }, TIMEOUT_MS)
  const check = (module: PageModule) => newErrors(module, errors[codes.indexOf(module.code)]!)

  test('the docs of the previous release have no new error after the upgrade steps', () => {
    expect(modules.length).toBeGreaterThan(0)
    expect(modules.flatMap(check)).toEqual([])
  })

  test('no edit is unnecessary', () => {
    const compiling = lackingAnEdit.filter((module) => check(module).length === 0)
    expect(compiling.map(({ path, from }) => `${path}: ${from}`)).toEqual([])
  })

  test('a method that is gone is reported at its line of the page, even beside a known error', () => {
    expect(check(broken)).toEqual([expect.stringMatching(/^page\.md\(6,18\): TS2339: Property 'push'/)])
  })
})

describe.concurrent('the self-contained programs still have the result of their release', {
  timeout: TIMEOUT_MS,
}, () => {
  const hasPostgres = requirePostgres()
  const server = hasPostgres ? new PostgresServer() : undefined
  beforeAll(() => server?.start(), TIMEOUT_MS)
  afterAll(() => server?.[Symbol.asyncDispose]())
  const runnable = released.programs.filter(({ code }) => hasPostgres || !needsDatabase(code))
  async function expectResult({ code, output }: PageProgram): Promise<void> {
    expect(await runSelfContained(code, { serverUrl: server?.url })).toEqual(output ?? expect.any(String))
  }

  // The tests of today's pages run the programs that are still there.
  const current = new Set([
    ...programPages.map(({ text }) => programOf(text)),
    ...sqlExamples.map(({ code }) => code),
  ])
  const programs = runnable
    .map((program) => editProgram(program, upgradeEdits))
    .filter(({ code }) => !current.has(code))
  test.for(programs)('$title', expectResult)

  for (const { program: title, from, others } of omissions)
    for (const program of runnable.filter((each) => each.title === title))
      test(`${title} needs its edit of ${from}`, async ({ expect }) => {
        await expect(expectResult(editProgram(program, others))).rejects.toThrow()
      })

  test('a program is ended before it connects to a server that is not its own', async ({ expect }) => {
    let connections = 0
    await using other = createServer((socket) => {
      connections++
      socket.destroy()
    }).listen(0, '127.0.0.1')
    await once(other, 'listening')
    const address = `127.0.0.1:${(other.address() as AddressInfo).port}`
    await expect(runSelfContained(`await fetch('http://${address}').catch(() => {})`)).rejects.toMatchObject({
      stderr: expect.stringContaining(`not self-contained: it connects to ${address}`),
    })
    expect(connections).toBe(0)
  })
})
