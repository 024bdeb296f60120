// Makes VitePress render Markdown that is written for GitHub.
import { posix } from 'node:path'
import type { MarkdownRenderer } from 'vitepress'
import { resolveLink } from './markdown-links.ts'
import { originOf, pageOf } from './source-pages.ts'

/** Any other tag is text, such as the placeholder `<name>`. Vue would take it for a component. */
const HTML = /^\s*<(!--|\/?(a|br|details|div|img|kbd|p|sub|summary|sup)\b)/

/** A line for readers on GitHub, such as one that tells them to open the site. */
const NOT_ON_THE_SITE = /^.*<!-- not on the site -->\n/gm

export function githubMarkdown(md: MarkdownRenderer): void {
  md.core.ruler.after('normalize', 'not-on-the-site', (state) => {
    state.src = state.src.replace(NOT_ON_THE_SITE, '')
  })

  md.core.ruler.push('github-markdown', ({ tokens, env }) => {
    const page: string | undefined = env.relativePath
    if (page === undefined) return
    const imageOf = (path: string): string => `./${posix.relative(posix.dirname(`docs/${page}`), path)}`
    for (const token of tokens.flatMap((each) => [each, ...(each.children ?? [])])) {
      if (token.type.startsWith('html_') && !HTML.test(token.content)) token.type = 'text'
      // Markdown cannot size or float an image, so a page may use a tag.
      if (token.type.startsWith('html_'))
        token.content = token.content.replace(/(?<=<img src=")[^"]+/g, (src) => {
          const target = resolveLink(originOf(page), src)
          return target === undefined ? src : imageOf(target.path)
        })
      const attribute = token.type === 'link_open' ? 'href' : token.type === 'image' ? 'src' : undefined
      const href = attribute && token.attrGet(attribute)
      if (!attribute || !href || href.startsWith('#')) continue
      const target = resolveLink(originOf(page), href)
      if (target === undefined) continue
      const anchor = target.anchor === undefined ? '' : `#${target.anchor}`
      const isImage = token.type === 'image'
      token.attrSet(attribute, isImage ? imageOf(target.path) : `/${pageOf(target.path)}${anchor}`)
    }
  })

  // The style sheet lays out the tables of options and members, whose second column has the types, and those of terms.
  md.renderer.rules.table_open = (tokens, at) => {
    const titles = tokens.slice(at, at + 9).filter(({ type }) => type === 'inline')
    const isTyped = /^(Option|Member)$/.test(titles[0]!.content) && titles[1]?.content === 'Type'
    const isGlossary = /^(Term|Fallacy|용어|잘못된 가정)$/.test(titles[0]!.content)
    const kind = isTyped ? ' class="typed"' : isGlossary ? ' class="terms"' : ''
    return `<table tabindex="0"${kind}>\n`
  }

  // A browser would break the line between `--` and the name of a flag.
  const renderCode = md.renderer.rules.code_inline!
  md.renderer.rules.code_inline = (...args) =>
    renderCode(...args).replace(/(?<=[> ])--[a-z][a-z\d-]*/g, '<span class="cli-flag">$&</span>')

  // Vue would evaluate `{{ … }}`.
  for (const type of ['text', 'code_inline']) {
    const render = md.renderer.rules[type]!
    md.renderer.rules[type] = (...args) => {
      const html = render(...args)
      return html.includes('{{') ? `<span v-pre>${html}</span>` : html
    }
  }
}
