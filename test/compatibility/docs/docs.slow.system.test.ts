import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { beforeAll, describe, expect, test } from 'vitest'
import { codeBlocks, programOf, readPage } from '../../support/pages/page.ts'
import { programPages } from '../../support/pages/program-pages.ts'
import { releasesWithDocs } from '../../support/releases/release.ts'
import { type PageModule, readReleasedDocs, runSelfContained } from './released-docs.ts'
import { moduleOf, newErrors, type TypeProblem, typeErrorsOf } from './type-errors.ts'

const TIMEOUT_MS = 300_000
const released = releasesWithDocs.map((commit) => ({ commit, ...readReleasedDocs(commit) }))
/** `unit-testing-page.slow.system.test.ts` runs these blocks, which start PGlite. */
const sqlExamples = codeBlocks(await readPage('docs/testing/unit-testing.md')).filter(
  ({ language }) => language === 'ts',
)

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
  const codes = [...new Set([broken, ...released.flatMap(({ modules }) => modules)].map(({ code }) => code))]
  let errors: TypeProblem[][]
  beforeAll(async () => {
    errors = await typeErrorsOf(codes)
  }, TIMEOUT_MS)
  const check = (module: PageModule) => newErrors(module, errors[codes.indexOf(module.code)]!)

  test.for(released)('the docs of $commit have no error that they did not have then', ({ modules }) => {
    expect(modules.length).toBeGreaterThan(0)
    expect(modules.flatMap(check)).toEqual([])
  })

  test('a method that is gone is reported at its line of the page, even beside a known error', () => {
    expect(check(broken)).toEqual([expect.stringMatching(/^page\.md\(6,18\): TS2339: Property 'push'/)])
  })
})

describe.concurrent('the self-contained programs still have the result of their release', {
  timeout: TIMEOUT_MS,
}, () => {
  // A program runs once, under its latest release. The tests of today's pages run those that are still there.
  const programs = new Map(
    released.flatMap(({ commit, programs }) =>
      programs.map((program) => [program.code, { commit, ...program }] as const),
    ),
  )
  for (const { text } of programPages) programs.delete(programOf(text))
  for (const { code } of sqlExamples) programs.delete(code)

  test.for([...programs.values()])('$title of $commit', async ({ code, output }) => {
    await expect(runSelfContained(code)).resolves.toEqual(output ?? expect.any(String))
  })

  test('a program is ended before it connects to a server that is not its own', async () => {
    let connections = 0
    await using server = createServer((socket) => {
      connections++
      socket.destroy()
    }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    await expect(runSelfContained(`await fetch('http://${address}').catch(() => {})`)).rejects.toMatchObject({
      stderr: expect.stringContaining(`not self-contained: it connects to ${address}`),
    })
    expect(connections).toBe(0)
  })
})
