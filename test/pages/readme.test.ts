import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { codeBlocks, listPages, readPage, runProgram, toldOutput } from './page.ts'

const root = join(import.meta.dirname, '../..')
const english = await readPage('README.md')
const korean = await readPage('README.ko.md')

/** What a page refers to, in order; each README begins with the other one. */
const links = (page: string): string[] =>
  [...page.matchAll(/\]\(([^)]+)\)/g)].map(([, link]) => link!).filter((link) => !link.startsWith('README'))

test("README's first program prints what it says", async () => {
  const program = codeBlocks(english).find(({ language }) => language === 'js')!.code
  expect(toldOutput(program)).not.toBe('')
  expect(await runProgram('first.mjs', program)).toBe(toldOutput(program))
})

test("README's transaction takes the money, and leaves the job", async () => {
  const program = codeBlocks(english).find(({ language }) => language === 'ts')!.code
  const before = "await accounts.put('alice', { balance: 100 })\n"
  const after = "console.log((await accounts.get('alice')).value, (await mails.count()).waiting)\n"
  const whole = program.replace('await dure.transact', `${before}$&`) + after
  expect(await runProgram('payment.ts', whole)).toBe('{ balance: 50 } 1\n')
})

test('README.ko.md has the same code', () => {
  expect(codeBlocks(english).length).toBeGreaterThan(0)
  expect(codeBlocks(korean)).toEqual(codeBlocks(english))
})

test('README.ko.md has the same sections and tables, and refers to the same pages', () => {
  const shape = (page: string) => page.match(/^(#+|\|)(?= )/gm)
  expect(shape(korean)).toEqual(shape(english))
  // Another language puts the words of a sentence in another order.
  expect(links(korean).toSorted()).toEqual(links(english).toSorted())
})

test('docs/README.md, which is the sidebar of the site, lists every page once', async () => {
  const listed = links(await readPage('docs/README.md')).filter((link) => !link.startsWith('../'))
  const pages = listPages('docs').filter((path) => !['docs/README.md', 'docs/index.md'].includes(path))
  expect(listed.map((link) => `docs/${link}`).toSorted()).toEqual(pages)
})

test('every page that README refers to is there', () => {
  const missing = links(english).filter((link) => !link.startsWith('https:') && !existsSync(join(root, link)))
  expect(missing).toEqual([])
})
