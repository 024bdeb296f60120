// Links and anchors as GitHub reads them, so that the same Markdown works in the repository and on the site.
// The link check in test/tooling/tidy uses this file too, so it imports no package.
import { posix } from 'node:path'

export interface Link {
  /** The destination as it is written. */
  readonly href: string
  readonly line: number
}

export interface LinkTarget {
  /** Relative to the root of the repository, without a trailing slash. */
  readonly path: string
  readonly anchor: string | undefined
}

/** The anchor of a heading, from its plain text. */
export const slugify = (heading: string): string =>
  heading
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{M}\p{N}_ -]/gu, '')
    .replaceAll(' ', '-')

/** Replaces fenced code with empty lines, which preserves line numbers. */
const withoutFences = (markdown: string): string =>
  markdown.replace(/^[ >]*(`{3,}).*?^[ >]*\1`*$/gms, (fence) => fence.replace(/.+/g, ''))

/** The anchors of all headings and `<a id>` tags. A repeated heading gets the suffix `-1`, then `-2`. */
export function anchorsOf(markdown: string): Set<string> {
  const anchors = new Set<string>()
  for (const [, heading] of withoutFences(markdown).matchAll(/^#{1,6} (.+)$/gm)) {
    const slug = slugify(heading!.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1'))
    let anchor = slug
    for (let count = 1; anchors.has(anchor); count++) anchor = `${slug}-${count}`
    anchors.add(anchor)
  }
  for (const [, id] of withoutFences(markdown).matchAll(/(?<!`)<a id="([^"]+)">/g)) anchors.add(id!)
  return anchors
}

/** The links and images outside code. */
export function linksOf(markdown: string): Link[] {
  return withoutFences(markdown)
    .split('\n')
    .flatMap((text, index) =>
      [...text.replace(/`[^`]*`/g, '').matchAll(/\]\(([^)\s]+)\)/g)].map(([, href]) => ({
        href: href!,
        line: index + 1,
      })),
    )
}

/** Where a link in the file `from` leads. Returns `undefined` for a URL. */
export function resolveLink(from: string, href: string): LinkTarget | undefined {
  if (/^[a-z][a-z+.-]*:/i.test(href)) return undefined
  const [path = '', anchor] = decodeURI(href).split('#')
  return { path: path === '' ? from : posix.join(posix.dirname(from), path).replace(/\/$/, ''), anchor }
}
