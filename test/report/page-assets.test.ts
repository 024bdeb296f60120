import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { rolldown } from 'rolldown'
import { describe, expect, test } from 'vitest'
import * as dashboard from '../../src/dashboard/ui/page-assets.ts'
import * as report from '../../src/proof/report/page-assets.ts'

const source = join(import.meta.dirname, '../../src')

/**
 * Pages are made without a bundler, so what they run is kept beside what it is made from.
 * `npm test -- test/report/page-assets.test.ts -u` writes it anew.
 */
describe.each([
  { folder: 'proof/report', main: 'main.ts', assets: report, gzippedMax: 30_000 },
  { folder: 'server/dashboard', main: 'main.tsx', assets: dashboard, gzippedMax: 60_000 },
])('the page of $folder', ({ folder, main, assets: { pageScript, pageStyle }, gzippedMax }) => {
  test('its script and its style are those of page/', async () => {
    const bundle = await rolldown({
      input: join(source, folder, 'page', main),
      platform: 'browser',
      logLevel: 'warn',
    })
    const { output } = await bundle.generate({ format: 'iife', minify: true })
    const own = readdirSync(join(source, folder, 'page')).filter((name) => name.endsWith('.css'))
    const styles = ['browser/page/base.css', ...own.sort().map((name) => `${folder}/page/${name}`)]
    const style = smaller(styles.map((path) => readFileSync(join(source, path), 'utf8')).join('\n'))
    const text = [
      '// Made from page/ by `npm test -- test/report/page-assets.test.ts -u`; do not edit.',
      `export const pageScript = ${JSON.stringify(output[0].code.trim())}`,
      `export const pageStyle = ${JSON.stringify(style)}`,
      '',
    ].join('\n')
    await expect(text).toMatchFileSnapshot(join(source, folder, 'page-assets.ts'))
  })

  test('neither can end the element that it stands in', () => {
    expect(pageScript).not.toMatch(/<\/script|<!--/i)
    expect(pageStyle).not.toMatch(/<\/style|<!--/i)
  })

  test('it stays small', () => {
    expect(gzipSync(pageScript + pageStyle).length).toBeLessThan(gzippedMax)
  })
})

test('a report loads nothing from anywhere', () => {
  expect(report.pageScript + report.pageStyle).not.toMatch(/https?:|url\(|@import|import\(|\bfetch\(/)
})

function smaller(css: string): string {
  return css
    .replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/\s+/g, ' ')
    .replace(/ ?([{};,>]) ?/g, '$1')
    .replaceAll(': ', ':')
    .trim()
}
