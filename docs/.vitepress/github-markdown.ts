// Makes VitePress render Markdown that is written for GitHub.
import { posix } from 'node:path'
import type { MarkdownRenderer } from 'vitepress'
import { resolveLink } from './markdown-links.ts'
import { originOf, pageOf } from './source-pages.ts'

/** Any other tag is text, such as the placeholder `<name>`. Vue would take it for a component. */
const HTML = /^\s*<(!--|\/?(a|br|details|div|img|kbd|p|sub|summary|sup)\b)/

export function githubMarkdown(md: MarkdownRenderer): void {
  md.core.ruler.push('github-markdown', ({ tokens, env }) => {
    const page: string | undefined = env.relativePath
    if (page === undefined) return
    for (const token of tokens.flatMap((each) => [each, ...(each.children ?? [])])) {
      if (token.type.startsWith('html_') && !HTML.test(token.content)) token.type = 'text'
      const attribute = token.type === 'link_open' ? 'href' : token.type === 'image' ? 'src' : undefined
      const href = attribute && token.attrGet(attribute)
      if (!attribute || !href || href.startsWith('#')) continue
      const target = resolveLink(originOf(page), href)
      if (target === undefined) continue
      const anchor = target.anchor === undefined ? '' : `#${target.anchor}`
      const image = `./${posix.relative(posix.dirname(`docs/${page}`), target.path)}`
      token.attrSet(attribute, token.type === 'image' ? image : `/${pageOf(target.path)}${anchor}`)
    }
  })

  // Vue would evaluate `{{ … }}`.
  for (const type of ['text', 'code_inline']) {
    const render = md.renderer.rules[type]!
    md.renderer.rules[type] = (...args) => {
      const html = render(...args)
      return html.includes('{{') ? `<span v-pre>${html}</span>` : html
    }
  }
}
