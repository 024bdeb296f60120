import { expect, test, vi } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { testPostgres } from '../../src/entries/testing.ts'
import { codeBlocks, programOf, readPage, runProgram, toldOutput } from '../support/pages/page.ts'
import { onDirectory } from '../support/pages/program-pages.ts'

test('the CI script of the saga reference passes a patched change, and exits with 1 for an unguarded one', async () => {
  const { code } = codeBlocks(await readPage('docs/reference/saga.md')).find((block) =>
    block.code.startsWith('// check-replay.mjs'),
  )!
  await using server = await testPostgres()
  const url = server.urls[0]!
  await using dure = await open({ engine: postgres({ url }) })
  const order = dure.saga('order', (steps) => steps.receive('delivered'))
  await using _worker = await order.work()
  const run = await order.start(undefined, { id: 'o-1' })
  await vi.waitUntil(async () => (await run.state())?.state === 'waiting', { timeout: 30_000 })

  const check = (condition: string): Promise<string> => {
    const application = `process.env.READ_ONLY_DATABASE_URL = ${JSON.stringify(url)}
      const defineSagas = (dure) => [dure.saga('order', async (steps) => {
        if (${condition}) await steps.step('check stock', () => {})
        await steps.receive('delivered')
      })]`
    return runProgram('check-replay.mjs', code.replace(/^import \{ defineSagas.*/m, application))
  }
  expect(await check("await steps.patched('stock check')")).toBe(
    'order: 0 of 1 unfinished runs are affected\n',
  )
  await expect(check('true')).rejects.toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/o-1: .*check stock/),
  })
})

test('the examples of the saga guide can run again on the same store, as after a reload', async () => {
  const program = programOf(onDirectory(await readPage('docs/guides/sagas.md')))
  const twice = `${program}\nif (!import.meta.url.endsWith('?again')) await import('./program.ts?again')`
  expect(await runProgram('program.ts', twice)).toBe(toldOutput(program).repeat(2))
})
