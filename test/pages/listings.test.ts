import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { listPages, readPage } from '../support/pages/page.ts'
import { checkLinks } from '../support/project/check-links.ts'
import { listings } from './listings.ts'

test('the pages use each listing once, and no unknown one', async () => {
  const pages = await Promise.all([...listPages('docs'), 'test/mutants/README.md'].map(readPage))
  const names = [...pages.join('\n').matchAll(/^<!-- listing: (\S+) -->$/gm)].map(([, name]) => name)
  expect(names.toSorted()).toEqual(Object.keys(listings).toSorted())
})

test.for([
  ['log-events', ['log-events']],
  ['roles', ['keyspace-roles', 'block-roles', 'cluster-roles']],
] as const)('the links in the listings of %s.md lead to existing headings', async ([name, used]) => {
  const generated = await Promise.all(used.map((listing) => listings[listing]!()))
  const pages = await Promise.all(
    listPages('docs').map(async (path) => ({ path, text: await readPage(path) })),
  )
  const page = pages.find(({ path }) => path === `docs/reference/${name}.md`)!
  page.text += generated.join('\n\n')
  const broken = checkLinks(pages, (path) => existsSync(join(import.meta.dirname, '../..', path)))
  expect(broken.filter((problem) => problem.startsWith(page.path))).toEqual([])
})

test.for([
  ['block-roles', '| `worker:mail` | adds jobs to a queue'],
  ['log-events', '\n| `dead-letter` | A job or an event was dead-lettered |\n'],
  ['commands', '#### `dure queue list`'],
  ['commands', '| `--postgres <url>` | PostgreSQL URL'],
  ['conformance-cases', '\n- a key that was never written is absent\n'],
  ['mutants', '\n- **04 '],
  ['routes', '#### `POST /v1/queues/{queue}/claim`'],
  ['routes', '| `max` | Maximum number of jobs (default 1). | 1 to 256 |'],
  ['routes', '| `jobs[].snooze_ms` | '],
  ['routes', '| `If-Match` | '],
  ['routes', '`events[].receipt`'],
] as const)('the listing of %s contains %j', async ([name, line]) => {
  expect(await listings[name]!()).toContain(line)
})
