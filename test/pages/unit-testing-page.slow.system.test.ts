import { describe, expect, test } from 'vitest'
import { codeBlocks, readPage, runProgram } from '../support/pages/page.ts'

const guide = codeBlocks(await readPage('docs/testing/unit-testing.md'))
const inGuide = (language: string): string =>
  guide.flatMap((block) => (block.language === language ? [block.code] : [])).join('\n')

/** Test runners indent the message of an error. */
const unindented = (text: string): string => text.replace(/^ +/gm, '').trim()

const failureOf = (name: string, code: string): Promise<string> =>
  runProgram(name, code).then(
    () => 'it passed',
    ({ stdout, stderr }) => unindented(`${stdout}${stderr}`),
  )

describe.concurrent('unit tests under node:test', () => {
  test('the first test of the guide passes, and the second fails as shown', async () => {
    const output = await failureOf('trial.test.mjs', inGuide('js'))
    expect(output).toContain(unindented(inGuide('text')))
    expect(output).toMatch(/pass 1\n.*fail 1\n/)
  })

  test('with the fix both pass, and no native module is loaded', async () => {
    const [before, after] = inGuide('diff')
      .split('\n')
      .map((line) => line.slice(1))
    const probe = `process.on('exit', () => console.log('native:', process.report.getReport().sharedObjects.filter((path) => path.endsWith('.node'))))`
    const output = await runProgram('trial.test.mjs', `${inGuide('js').replace(before!, after!)}\n${probe}`)
    expect(output).toMatch(/pass 2\n.*fail 0\n/)
    expect(output).toContain('native: []')
  })

  test('the SQL example passes, and fails without its confirmation', { timeout: 120_000 }, async () => {
    const code = inGuide('ts')
    const broken = code.replace(/^import .*|.*tx\.confirm.*/gm, '')
    const output = await failureOf('sql.mjs', `${code}\nconsole.log('first passed')\n${broken}`)
    expect(output).toMatch(/^first passed.*crash after the commit that inserts into invoices/s)
  })
})
