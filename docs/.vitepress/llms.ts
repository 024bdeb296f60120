// The site as plain text, in the format of https://llmstxt.org: an index, all pages in one file, and each page as Markdown.
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import type { Plugin } from 'vitepress'
import { readContents } from './contents.ts'
import { withListings } from './listings.ts'
import { root } from './source-pages.ts'

/** The files, by their path on the site. */
function textFiles(summary: string): Map<string, string> {
  const pages = new Map<string, string>()
  const index = [`# Dure\n\n> ${summary}`]
  for (const { title, entries } of readContents()) {
    index.push(`\n## ${title}\n`)
    for (const { label, path, description } of entries.flatMap((each) => [each, ...each.children])) {
      if (path === undefined || path.startsWith('../')) continue
      index.push(`- [${label}](${path})${description === undefined ? '' : `: ${description}`}`)
      pages.set(path, withListings(readFileSync(join(root, 'docs', path), 'utf8')))
    }
  }
  const full = [...pages].map(([path, text]) => `<!-- ${posix.join('docs', path)} -->\n\n${text}`)
  return new Map([['llms.txt', `${index.join('\n')}\n`], ['llms-full.txt', full.join('\n')], ...pages])
}

export const llmsText = (summary: string): Plugin => ({
  name: 'llms-text',
  configureServer(server) {
    server.middlewares.use((request, response, next) => {
      // The site imports its pages by the same paths, but with a query.
      const path = request.url?.slice(1) ?? ''
      const text = /\.(txt|md)$/.test(path) ? textFiles(summary).get(path) : undefined
      if (text === undefined) return next()
      response.setHeader('content-type', 'text/plain; charset=utf-8')
      response.end(text)
    })
  },
  generateBundle() {
    for (const [fileName, source] of textFiles(summary)) this.emitFile({ type: 'asset', fileName, source })
  },
})
