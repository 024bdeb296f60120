import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { globSync, readFileSync } from 'node:fs'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import express from 'express'

const docs = join(import.meta.dirname, '../../docs')
const run = promisify(execFile)

export interface FigureSite {
  /** Without a trailing slash. A page is at `${url}/learn/consensus.html`. */
  readonly url: string
  close(): Promise<void>
}

/** Builds the home pages and the pages with figures, with the site's own configuration, and serves them on loopback. */
export async function serveFigureSite(): Promise<FigureSite> {
  // VitePress keeps its temporary files below its root, so each build gets its own root.
  const cache = join(docs, '.vitepress/cache')
  await mkdir(cache, { recursive: true })
  const root = await mkdtemp(join(cache, 'figures-'))
  const remove = () => rm(root, { recursive: true })
  await build(root).catch(async (error: unknown) => {
    await remove()
    throw error
  })
  const server = express()
    .use(express.static(join(root, '.vitepress/dist')))
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close() {
      server.close().closeAllConnections()
      return remove()
    },
  }
}

async function build(root: string): Promise<void> {
  const others = globSync('**/*.md', { cwd: docs, exclude: ['node_modules'] }).filter(
    (page) =>
      !page.startsWith('index.') && !readFileSync(join(docs, page), 'utf8').includes('images/figures/'),
  )
  const overrides = { srcDir: docs, srcExclude: [...others, 'source/**'], ignoreDeadLinks: true }
  await mkdir(join(root, '.vitepress/theme'), { recursive: true })
  await writeFile(
    join(root, '.vitepress/theme/index.ts'),
    `export { default } from '../../../../theme/index.ts'`,
  )
  await writeFile(
    join(root, '.vitepress/config.ts'),
    `import site from '../../../config.ts'
    const plugins = site.vite.plugins.filter(({ name }) => name !== 'llms-text')
    // The targets of the redirects are not among these pages.
    export default { ...site, ...${JSON.stringify(overrides)}, buildEnd: undefined, vite: { ...site.vite, plugins } }`,
  )
  const program = `import { ensureInstalled } from '../scripts/install/install.js'
    ensureInstalled(process.cwd())
    await (await import('vitepress')).build(process.argv[1])`
  await run(process.execPath, ['--input-type=module', '--eval', program, root], { cwd: docs })
}
