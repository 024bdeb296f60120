// Pages link to examples, design notes and source files outside docs/. The site has no repository URL to send those links to,
// so it shows each linked file as a page below /source/.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readContents } from './contents.ts'
import { linksOf, resolveLink } from './markdown-links.ts'

export const root = fileURLToPath(new URL('../..', import.meta.url))

/** The lines that are shown of a long file, such as generated JSON. */
const LINES_MAX = 1_000

const isDirectory = (path: string): boolean =>
  statSync(join(root, path), { throwIfNoEntry: false })?.isDirectory() === true

/** A link to a folder shows its README, as on GitHub. */
const fileOf = (path: string): string =>
  isDirectory(path) && existsSync(join(root, path, 'README.md')) ? `${path}/README.md` : path

const isPage = (path: string): boolean => path.startsWith('docs/') && path.endsWith('.md')

/** The page that shows a file or folder of the repository, relative to docs/. */
export function pageOf(path: string): string {
  const file = fileOf(path)
  return isPage(file) ? file.slice('docs/'.length) : `source/${file.replace(/\.md$/, '')}.md`
}

/** The file whose links a page contains. It reverses `pageOf` for Markdown files; other files have no links. */
export const originOf = (page: string): string =>
  page.startsWith('source/') ? page.slice('source/'.length) : `docs/${page}`

/** Every file and folder that can be reached by links from the pages, except the pages themselves and images. */
export function linkedFiles(): string[] {
  const entries = readContents().flatMap(({ entries }) => entries.flatMap((each) => [each, ...each.children]))
  const listed = entries.flatMap(({ path }) =>
    path ? fileOf(resolveLink('docs/README.md', path)!.path) : [],
  )
  // A Set visits the items that are added while it is iterated.
  const found = new Set(['docs/index.md', 'docs/index.ko.md', ...listed])
  for (const file of found) {
    if (!file.endsWith('.md')) continue
    for (const { href } of linksOf(readFileSync(join(root, file), 'utf8'))) {
      const path = resolveLink(file, href)?.path
      // A missing file is left to VitePress, which reports the dead link and its page.
      if (path !== undefined && existsSync(join(root, path))) found.add(fileOf(path))
    }
  }
  return [...found].filter((path) => !isPage(path) && !/\.(png|svg|jpg|gif)$/.test(path))
}

/** A linked file or folder as Markdown. */
export function renderFile(path: string): string {
  if (isDirectory(path)) {
    const names = readdirSync(join(root, path)).map((name) => `- \`${name}\``)
    return `# ${path}/\n\nThis folder of the repository contains:\n\n${names.join('\n')}\n`
  }
  const text = readFileSync(join(root, path), 'utf8')
  if (path.endsWith('.md')) return text
  const lines = text.trimEnd().split('\n')
  const notice = lines.length > LINES_MAX ? `The first ${LINES_MAX} of ${lines.length} lines.\n\n` : ''
  const fence = '`'.repeat(5)
  return `# ${path}\n\n${notice}${fence}${extname(path).slice(1)}\n${lines.slice(0, LINES_MAX).join('\n')}\n${fence}\n`
}
