import { existsSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { type DefaultTheme, defineConfig } from 'vitepress'
import { type Entry, readContents } from './contents.ts'
import { githubMarkdown } from './github-markdown.ts'
import { KOREAN_LOCALE, koreanLabels, koreanSearchLabels } from './korean-locale.ts'
import { withListings } from './listings.ts'
import { figureModules, liveFigures } from './live-figures.ts'
import { llmsText } from './llms.ts'
import { resolveLink, slugify } from './markdown-links.ts'
import { linkedFiles, pageOf, root } from './source-pages.ts'
import { otherLanguageOf } from './twin-pages.ts'

const { version, description } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
/** The path below which the site is served, such as `/dure/` on GitHub Pages. */
const base = posix.join('/', process.env.DURE_DOCS_BASE ?? '', '/')
/** The section of docs/README.md whose groups are the parts of the Korean site. */
const KOREAN_SECTION = '한국어'
const contents = readContents()
const englishParts = contents
  .filter(({ title }) => title !== KOREAN_SECTION)
  .map(({ title, entries }) => ({ label: title, children: entries }))
const koreanParts = contents.find(({ title }) => title === KOREAN_SECTION)!.entries
const sourcePages = new Set(linkedFiles().map(pageOf))
const isPage = (page: string): boolean => sourcePages.has(page) || existsSync(join(root, 'docs', page))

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

type Part = Pick<Entry, 'label' | 'children'>

const navItem = ({ label, children }: Part): DefaultTheme.NavItem => ({
  text: label,
  link: linkTo(children[0]!.path!),
})

/** A collapsed part opens automatically if it has the current page. */
const sidebarOf = (parts: readonly Part[], options: { collapsed: boolean }): DefaultTheme.SidebarItem[] =>
  parts.map(({ label, children }) => ({ text: label, ...options, items: children.map(sidebarItem) }))

const changelog = { text: `v${version}`, link: linkTo('../CHANGELOG.md') }
const llmsLink = `<a href="${base}llms.txt" target="_self">llms.txt</a>`

export default defineConfig({
  title: 'Dure',
  description,
  base,
  // Without labels, VitePress hides its language switch. The theme has its own.
  locales: {
    root: { label: '', lang: 'en' },
    [KOREAN_LOCALE]: {
      label: '',
      lang: 'ko',
      link: '/index.ko.html',
      description: '장애를 견디는 TypeScript 백엔드를 위한 작업, 이벤트, 사가, 잠금',
      themeConfig: {
        ...koreanLabels,
        nav: [
          ...koreanParts.map(navItem),
          { text: '레퍼런스 (영문)', link: linkTo('reference/api.md') },
          changelog,
        ],
        sidebar: [
          ...sidebarOf(koreanParts, { collapsed: false }),
          { text: '전체 목차 (영문)', link: '/README' },
        ],
        footer: { message: `Apache-2.0 라이선스 · ${llmsLink}` },
      },
    },
  },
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
    page.frontmatter.otherLanguage = otherLanguageOf(page.relativePath, isPage)
    if (page.relativePath.startsWith('source/')) Object.assign(page.frontmatter, { prev: false, next: false })
  },
  vite: {
    plugins: [llmsText(description), figureModules()],
    server: { host: '127.0.0.1' },
    // The search index is one large chunk, which loads when the search opens.
    build: { chunkSizeWarningLimit: 2_000 },
  },
  themeConfig: {
    logo: { src: '/logo.svg', alt: '' },
    nav: [...englishParts.map(navItem), { text: 'All pages', link: '/README' }, changelog],
    sidebar: sidebarOf(englishParts, { collapsed: true }),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        locales: { [KOREAN_LOCALE]: { translations: koreanSearchLabels } },
        miniSearch: {
          searchOptions: {
            // Guides rank above the reference, and both above pages that only mention a term.
            // VitePress sends this function to the browser as text, so it cannot use `base`, with which each id starts.
            boostDocument: (id) => {
              const isAside =
                /\/(#|index\.ko|(?<!labs\/)README|internals|source\/bench|testing\/(verify|maelstrom)|learn\/famous|reference\/(benchmarks|cli|options))/.test(
                  id,
                )
              return isAside ? 0.4 : id.includes('/reference/') ? 0.7 : 1
            },
          },
        },
      },
    },
    footer: { message: `Apache-2.0 · ${llmsLink}` },
  },
})
