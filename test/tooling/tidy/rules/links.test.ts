import { expect, test } from 'vitest'
import { checkLinks } from '../../../support/project/check-links.ts'

const target = {
  path: 'docs/jobs.md',
  text: '# Jobs\n\n## `queue.add`, retries\n\n## 재시도\n\n## Jobs\n\n<a id="old"></a>\n',
}
const check = (text: string): string[] =>
  checkLinks([target, { path: 'docs/a/page.md', text }], (path) => ['docs/jobs.md', 'src'].includes(path))

test('links to files, folders, headings and URLs pass', () => {
  const hrefs = ['../jobs.md#queueadd-retries', '../jobs.md#재시도', '../jobs.md#jobs-1', '../../src/']
  expect(check([...hrefs, 'https://example.com/a'].map((href) => `[text](${href})`).join(' '))).toEqual([])
})

test('code is not read as a link', () => {
  expect(check('`all[0](x)`\n\n```ts\nall[0](x)\n```\n')).toEqual([])
})

test('a missing file and a missing heading are reported with their lines', () => {
  expect(check('```\n```\n[`a`](jobs.md)\n[b](../jobs.md#backoff)')).toEqual([
    'docs/a/page.md:3 links to jobs.md, but docs/a/jobs.md does not exist',
    expect.stringContaining(
      'docs/a/page.md:4 links to ../jobs.md#backoff, but that page has no such heading',
    ),
  ])
})

test('the anchor that a renamed or moved section has left behind passes', () => {
  expect(check('[text](../jobs.md#old)')).toEqual([])
})
