// A page shows the picture docs/images/figures/NAME.png (or NAME.ko.png), which is all that GitHub can do.
// The site replaces it with the interactive figure in figures/NAME/figure.tsx, which runs Dure's sources.
import { existsSync } from 'node:fs'
import { join, posix } from 'node:path'
import type { MarkdownRenderer, Plugin } from 'vitepress'
import { root } from './source-pages.ts'
import { isKorean } from './twin-pages.ts'

const figures = join(root, 'docs/.vitepress/figures')
const preact = join(root, 'node_modules/preact')
const sources = posix.join(root.replaceAll('\\', '/'), 'src/')
const standIn = (name: string): string => join(figures, 'common/node', `${name}.ts`)

/** Wraps each picture of a figure in the theme's `LiveFigure`. */
export function liveFigures(md: MarkdownRenderer): void {
  md.core.ruler.push('live-figures', ({ tokens, env }) => {
    const page: string | undefined = env.relativePath
    for (const [at, { children }] of tokens.entries()) {
      const picture = children?.length === 1 ? children[0]!.attrGet('src') : null
      const name = picture?.match(/images\/figures\/([a-z-]+)\./)?.[1]
      if (name === undefined || tokens[at - 1]!.type !== 'paragraph_open') continue
      if (!existsSync(join(figures, name, 'figure.tsx')))
        throw new Error(`${page} shows ${picture}, but docs/.vitepress/figures/${name}/figure.tsx is missing`)
      const [open, close] = [tokens[at - 1]!, tokens[at + 1]!]
      open.tag = close.tag = 'LiveFigure'
      open.attrSet('name', name)
      open.attrSet('lang', page !== undefined && isKorean(page) ? 'ko' : 'en')
    }
  })
}

/** Gives Dure's sources the parts of Node that they use, and the figures the same Preact as the dashboard. */
export const figureModules = (): Plugin => ({
  name: 'figure-modules',
  enforce: 'pre',
  config: () => ({
    resolve: { alias: { 'preact/jsx-dev-runtime': join(preact, 'jsx-runtime'), preact } },
    optimizeDeps: {
      include: [
        'preact',
        'preact/hooks',
        'preact/jsx-dev-runtime',
        '@noble/hashes/legacy.js',
        '@noble/hashes/utils.js',
      ],
    },
  }),
  resolveId(id, importer) {
    if (!id.startsWith('node:') || !importer?.startsWith(sources)) return undefined
    const file = standIn(id.slice('node:'.length))
    if (!existsSync(file)) throw new Error(`${importer} imports ${id}, which a browser lacks: add ${file}`)
    return file
  },
  transform(code, id) {
    if (!id.startsWith(sources) || !/\bBuffer\.|= process$/m.test(code)) return undefined
    return {
      code: `import { Buffer, process } from ${JSON.stringify(standIn('globals'))};${code}`,
      map: null,
    }
  },
})
