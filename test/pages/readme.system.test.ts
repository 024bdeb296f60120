import { expect, test } from 'vitest'
import { codeBlocks, listPages, readPage, runProgram, toldOutput } from '../support/pages/page.ts'

const english = await readPage('README.md')
const korean = await readPage('README.ko.md')
const program = codeBlocks(english).find(({ language }) => language === 'js')!.code

/** The links of a page, except those within it and between the two READMEs. */
const links = (page: string): string[] =>
  [...page.matchAll(/\]\(([^)]+)\)/g)].map(([, link]) => link!).filter((link) => !/^(README|#)/.test(link))

test("README's first program prints what it says", async () => {
  expect(toldOutput(program)).not.toBe('')
  expect(await runProgram('first.mjs', program)).toBe(toldOutput(program))
})

test.for(['docs/index.md', 'docs/index.ko.md'])(
  'the home page %s shows the start of that program',
  async (path) => {
    const [shown] = codeBlocks(await readPage(path))
    expect(program).toContain(shown!.code)
  },
)

test('README.ko.md has the same code', () => {
  expect(codeBlocks(english).length).toBeGreaterThan(0)
  expect(codeBlocks(korean)).toEqual(codeBlocks(english))
})

test('README.ko.md has the same sections and tables, and refers to the same pages', () => {
  const shape = (page: string) => page.match(/^(#+|\|)(?= )/gm)
  expect(shape(korean)).toEqual(shape(english))
  // A translation may order the words of a sentence differently.
  const originals = links(korean).map((link) => link.replace('.ko.', '.'))
  expect(originals.toSorted()).toEqual(links(english).toSorted())
})

test('docs/README.md, which is the sidebar of the site, lists every page once', async () => {
  const listed = links(await readPage('docs/README.md')).filter((link) => !link.startsWith('../'))
  const pages = listPages('docs').filter((path) => !/^docs\/(README|index(\.ko)?)\.md/.test(path))
  expect(listed.map((link) => `docs/${link}`).toSorted()).toEqual(pages)
})
