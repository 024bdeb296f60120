import { posix } from 'node:path'
import { readPage } from '../support/pages/page.ts'

const contents = await readPage('docs/README.md')

/** The chapters of the handbook, which are the numbered items of the contents. */
export const chapters = await Promise.all(
  Array.from(contents.matchAll(/^\d+\. \[.+?\]\((.+?)\)/gm), async ([, link]) => {
    const path = posix.join('docs', link!)
    return { path, text: await readPage(path) }
  }),
)
