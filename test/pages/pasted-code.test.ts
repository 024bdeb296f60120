import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { listPages } from '../support/pages/page.ts'

const root = join(import.meta.dirname, '../..')

/**
 * A declaration at the top level of a snippet, on a page or in a doc comment. It ends with whichever block the reader
 * pastes it into. An indented one is in a block that the snippet shows.
 */
const TOP_LEVEL = /^(?: +\* )?await using .*/gm
const KEEPS_RUNNING =
  /\b(open|openStores|work|workMany|subscribe|run|elect|schedule|reconcile|register|lease|sendTraces)\(/

test('no snippet declares with `await using` what an application keeps running', () => {
  // The snippets of src/proof are tests, whose clients should end with them.
  const sources = globSync('src/**/*.ts', { cwd: root, exclude: ['src/proof', '**/*.test.ts'] })
  const paths = ['README.md', 'README.ko.md', ...listPages('docs'), ...listPages('examples'), ...sources]
  const found = paths.flatMap((path) =>
    (readFileSync(join(root, path), 'utf8').match(TOP_LEVEL) ?? [])
      .filter((line) => KEEPS_RUNNING.test(line))
      .map((line) => `${path}: ${line}`),
  )
  expect(found, 'declare these with const').toEqual([])
})
