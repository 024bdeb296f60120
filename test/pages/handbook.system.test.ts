import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { codeBlocks, compilePrograms, runProgram, toldOutput } from '../support/pages/page.ts'
import { createDatabase } from '../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { chapters } from './handbook.ts'

/** These open with files that the reader saves by name. Their own tests run them. */
const TUTORIALS = [
  'docs/start/getting-started.md',
  'docs/guides/web-frameworks.md',
  'docs/testing/unit-testing.md',
]

const openings = chapters
  .filter(({ path }) => !TUTORIALS.includes(path))
  .map(({ path, text }) => ({ path, code: codeBlocks(text.split(/^## /m)[0]!)[0]?.code ?? '' }))

test('the compiler accepts the program with which each chapter opens', async () => {
  const files = openings.map(({ path, code }) => [`${path.replaceAll('/', '-')}.ts`, code])
  expect(await compilePrograms(Object.fromEntries(files))).toBe('')
})

describe.runIf(requirePostgres())('on PostgreSQL', () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = new PostgresServer()
    await server.start()
  })
  afterAll(() => server[Symbol.asyncDispose]())

  test.for(openings)('$path opens with a program that prints what it says', async ({ code }) => {
    const environment = { DATABASE_URL: await createDatabase(server.url), PORT: '0' }
    // A reader ends a worker with Ctrl-C, after it has printed its output.
    const program = `Object.assign(process.env, ${JSON.stringify(environment)})
      ${code}
      ${code.includes('\nawait dure.close()') ? '' : 'await dure.close({ whenIdle: true })'}
      process.emit('SIGINT')`
    expect(toldOutput(code)).not.toBe('')
    expect(await runProgram('example.mts', program)).toBe(toldOutput(code))
  })
})
