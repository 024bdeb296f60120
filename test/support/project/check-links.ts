import { anchorsOf, linksOf, resolveLink } from '../../../docs/.vitepress/markdown-links.ts'
import type { TextFile } from './source-file.ts'

/** Every relative link in a Markdown file leads to an existing file or folder, and to an existing heading if it has an anchor. */
export function checkLinks(files: readonly TextFile[], exists: (path: string) => boolean): string[] {
  const pages = files.filter(({ path }) => path.endsWith('.md'))
  const anchors = new Map(pages.map(({ path, text }) => [path, anchorsOf(text)]))
  return pages.flatMap(({ path, text }) =>
    linksOf(text).flatMap(({ href, line }) => {
      const target = resolveLink(path, href)
      if (target === undefined) return []
      const where = `${path}:${line} links to ${href}`
      if (!exists(target.path)) return `${where}, but ${target.path} does not exist`
      const found = anchors.get(target.path) ?? anchors.get(`${target.path}/README.md`)
      if (target.anchor === undefined || found === undefined || found.has(target.anchor)) return []
      return `${where}, but that page has no such heading; it has: ${[...found].join(', ')}`
    }),
  )
}
