// Keeps the addresses of removed pages working on the site.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pageOf } from './source-pages.ts'

/** Each removed page, and the file or section that has its text now. Both are relative to the root. */
const MOVED_PAGES: Readonly<Record<string, string>> = {
  'docs/internals/decisions/0001-storage.md': 'src/cluster/storage/DESIGN.md',
  'docs/internals/decisions/0002-raft-choices.md':
    'src/protocols/raft/DESIGN.md#choices-that-the-papers-leave-open',
  'docs/internals/decisions/0003-sessions-and-time.md':
    'src/cluster/node/state-machine/DESIGN.md#sessions-are-kept-in-memory',
  'docs/internals/decisions/0004-a-directory-is-made-once.md': 'src/cluster/storage/identity/DESIGN.md',
  'docs/internals/decisions/0005-imports.md': 'docs/internals/architecture.md#import-rules',
  'docs/internals/decisions/0006-the-document-of-http.md': 'src/server/DESIGN.md#the-openapi-document',
  'docs/internals/decisions/0007-members.md': 'src/cluster/node/DESIGN.md#addresses-joining-and-removal',
  'docs/internals/decisions/0008-the-feed-refers-to-the-log.md':
    'src/cluster/node/state-machine/feed/DESIGN.md',
  'docs/internals/mutants.md': 'test/mutants/README.md',
  'docs/learn/pitfalls.md': 'src/protocols/raft/pitfalls/README.md',
  'docs/operating/data-safety.md': 'docs/operating/backup.md#what-each-operation-preserves',
  'docs/reference/engines.md': 'docs/reference/open.md#engines',
  'docs/guides/runtimes.md': 'docs/start/install.md#bundlers-and-runtimes',
  'docs/learn/overload.md': 'docs/guides/services.md#circuit-breaker-bulkhead-and-fallback',
}

/** A page that forwards to `url`. The anchor of the old address replaces the default one. */
const redirectTo = (url: string): string => `<!doctype html>
<meta charset="utf-8">
<title>This page has moved</title>
<script>const to = new URL(${JSON.stringify(url)}, location); to.hash = location.hash || to.hash; location.replace(to)</script>
<a href="${url}">This page has moved.</a>
`

const htmlOf = (path: string): string => pageOf(path).replace(/\.md$/, '.html')

export function writeRedirects(outDir: string, base: string): void {
  for (const [from, to] of Object.entries(MOVED_PAGES)) {
    const [path, anchor] = to.split('#')
    const target = htmlOf(path!)
    if (!existsSync(join(outDir, target)))
      throw new Error(`${from} has moved to ${path}, which is not part of the site: link to it from a page`)
    const file = join(outDir, htmlOf(from))
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, redirectTo(`${base}${target}${anchor === undefined ? '' : `#${anchor}`}`))
  }
}
