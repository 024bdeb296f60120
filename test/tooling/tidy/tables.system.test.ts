import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { listPages, readPage } from '../../support/pages/page.ts'
import { readTypes, withTables } from '../../support/project/member-tables.ts'

const root = join(import.meta.dirname, '../../..')

test('the tables of options and members match the doc comments', { timeout: 300_000 }, async () => {
  const paths = listPages('docs')
  const pages = await Promise.all(paths.map(readPage))
  const types = readTypes(root, pages)
  expect(types.size).toBeGreaterThan(0)
  const stale: string[] = []
  for (const [at, path] of paths.entries()) {
    const current = withTables(pages[at]!, types)
    if (current === pages[at]) continue
    if (process.env.DURE_REWRITE === '1') await writeFile(join(root, path), current)
    else stale.push(path)
  }
  expect(stale, 'rewrite these pages with: DURE_REWRITE=1 npm test -- test/tooling/tidy/tables').toEqual([])
})
