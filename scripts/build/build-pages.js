// Bundles each browser page into a `page-assets.ts` beside its `page/` folder.
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { rolldown } from 'rolldown'
import { root } from '../paths.js'
import { INPUTS_PREFIX, pages } from './pages.js'

const BASE_STYLE = join(root, 'src/dashboard/ui/common/page/base.css')

await Promise.all(pages.map(buildPage))

async function buildPage({ main, sources, output }) {
  const bundle = await rolldown({ input: join(sources, main), platform: 'browser', logLevel: 'warn' })
  // Annotations such as `@__PURE__` serve only a later bundler. Licence comments stay.
  const comments = { annotation: false }
  const [script] = (await bundle.generate({ format: 'iife', minify: true, comments })).output
  const scripts = (await bundle.watchFiles).filter((path) => !path.startsWith('\0'))
  await bundle.close()
  const ownStyles = readdirSync(sources, { recursive: true }).filter((name) => name.endsWith('.css'))
  const styles = [BASE_STYLE, ...ownStyles.sort().map((name) => join(sources, name))]
  const style = minifyStyle(styles.map((path) => readFileSync(path, 'utf8')).join('\n'))
  // The folders are listed too: their modification time changes when a style sheet is added.
  const inputs = [...new Set(styles.map(dirname)), ...scripts, ...styles].map((path) => relative(root, path))
  const text = [
    `${INPUTS_PREFIX}${JSON.stringify(inputs)}`,
    '',
    `export const pageScript: string = ${JSON.stringify(script.code.trim())}`,
    `export const pageStyle: string = ${JSON.stringify(style)}`,
    '',
  ].join('\n')
  // Renamed into place, because another process may be loading the file.
  writeFileSync(`${output}.${process.pid}`, text)
  renameSync(`${output}.${process.pid}`, output)
}

function minifyStyle(css) {
  return css
    .replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/\s+/g, ' ')
    .replace(/ ?([{};,>]) ?/g, '$1')
    .replaceAll(': ', ':')
    .trim()
}
