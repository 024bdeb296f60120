import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { linksOf, resolveLink } from '../../docs/.vitepress/markdown-links.ts'
import { isKorean, otherLanguageOf } from '../../docs/.vitepress/twin-pages.ts'
import { listPages, readPage } from '../support/pages/page.ts'

const root = join(import.meta.dirname, '../..')
const koreanPages = ['README.ko.md', ...listPages('docs'), ...listPages('examples')].filter(isKorean)

test.for([
  ['guides/jobs.md', '/guides/jobs.ko.html'],
  ['guides/jobs.ko.md', '/guides/jobs.html'],
  ['reference/api.md', '/index.ko.html'],
  ['index.md', '/index.ko.html'],
  ['index.ko.md', '/'],
] as const)('the language switch of %s leads to %s', ([page, address]) => {
  expect(otherLanguageOf(page, (twin) => existsSync(join(root, 'docs', twin)))).toBe(address)
})

test('a Korean page links to no English page that has a Korean twin, except its own', async () => {
  const found: string[] = []
  for (const page of koreanPages) {
    for (const { href, line } of linksOf(await readPage(page))) {
      const path = resolveLink(page, href)?.path
      if (path === undefined) continue
      const twin = path.endsWith('.md') ? path.replace(/\.md$/, '.ko.md') : `${path}/README.ko.md`
      if (twin !== page && koreanPages.includes(twin)) found.push(`${page}:${line} should link to ${twin}`)
    }
  }
  expect(found).toEqual([])
})

test('both home pages link to the playground, and to the same other pages', async () => {
  const pagesOf = async (home: string): Promise<string[]> =>
    linksOf(await readPage(home)).map(({ href }) =>
      href.replace('.ko.', '.').replace('#플레이그라운드', '#playground'),
    )
  const english = await pagesOf('docs/index.md')
  expect(english).toContain('learn/consensus.md#playground')
  expect(await pagesOf('docs/index.ko.md')).toEqual(english)
})
