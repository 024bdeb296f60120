import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { type DefaultTheme, defineConfig } from 'vitepress'
import { type Entry, readContents } from './contents.ts'
import { githubMarkdown } from './github-markdown.ts'
import { withListings } from './listings.ts'
import { figureModules, liveFigures } from './live-figures.ts'
import { llmsText } from './llms.ts'
import { resolveLink, slugify } from './markdown-links.ts'
import { writeRedirects } from './moved-pages.ts'
import { linkedFiles, pageOf, root } from './source-pages.ts'

const { version, description } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
/** The path below which the site is served, such as `/dure/` on GitHub Pages. */
const base = posix.join('/', process.env.DURE_DOCS_BASE ?? '', '/')
const sections = readContents()
const sourcePages = new Set(linkedFiles().map(pageOf))

/** The link for a navigation entry. VitePress checks only the links inside pages, so this checks that its page is built. */
function linkTo(path: string): string {
  const page = pageOf(resolveLink('docs/README.md', path)!.path)
  if (page.startsWith('source/') && !sourcePages.has(page))
    throw new Error(
      `the navigation links to ${path}, which is not part of the site: list it in docs/README.md`,
    )
  return `/${page}`
}

const sidebarItem = ({ label, path, children }: Entry): DefaultTheme.SidebarItem => ({
  text: label.replaceAll('`', ''),
  ...(path !== undefined && { link: linkTo(path) }),
  ...(children.length > 0 && { collapsed: true, items: children.map(sidebarItem) }),
})

export default defineConfig({
  title: 'Dure',
  description,
  base,
  head: [['link', { rel: 'icon', type: 'image/svg+xml', href: `${base}logo.svg` }]],
  // Pages link to the local cluster of `npm start`.
  ignoreDeadLinks: [/^http:\/\/(localhost|127\.0\.0\.1)/],
  metaChunk: true,
  markdown: {
    anchor: { slugify },
    // Braces are text, as on GitHub.
    attrs: { disable: true },
    languageAlias: { edn: 'clojure', service: 'ini' },
    theme: { light: 'github-light-default', dark: 'github-dark-default' },
    config(md) {
      md.core.ruler.after('normalize', 'listings', (state) => {
        state.src = withListings(state.src)
      })
      githubMarkdown(md)
      liveFigures(md)
    },
  },
  transformPageData(page) {
    if (page.relativePath.startsWith('source/')) Object.assign(page.frontmatter, { prev: false, next: false })
  },
  buildEnd: ({ outDir }) => writeRedirects(outDir, base),
  vite: {
    plugins: [llmsText(description), figureModules()],
    server: { host: '127.0.0.1' },
    // The search index is one large chunk, which loads when the search opens.
    build: { chunkSizeWarningLimit: 2_000 },
  },
  themeConfig: {
    logo: { src: '/logo.svg', alt: '' },
    nav: [
      ...sections.map(({ title, entries }) => ({ text: title, link: linkTo(entries[0]!.path!) })),
      { text: 'All pages', link: '/README' },
      { text: `v${version}`, link: linkTo('../CHANGELOG.md') },
    ],
    sidebar: sections.map(({ title, entries }) => ({
      text: title,
      // The section of the current page opens automatically.
      collapsed: true,
      items: entries.map(sidebarItem),
    })),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        // The notes of older releases describe behaviour that may have changed since.
        _render: (source, env, md) =>
          env.relativePath.startsWith('upgrades/') ? '' : md.render(source, env),
        miniSearch: {
          searchOptions: {
            // Guides rank above the reference, and both above pages that only mention a term.
            // VitePress sends this function to the browser as text, so it cannot use `base`, with which each id starts.
            boostDocument: (id) => {
              const isAside =
                /\/(#|(?<!labs\/)README|internals|source\/bench|testing\/(verify|maelstrom)|learn\/famous|reference\/(benchmarks|cli|options))/.test(
                  id,
                )
              return isAside ? 0.4 : id.includes('/reference/') ? 0.7 : 1
            },
          },
        },
      },
    },
    footer: { message: `Apache-2.0 · <a href="${base}llms.txt" target="_self">llms.txt</a>` },
  },
})
