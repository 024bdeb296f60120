import { gzipSync } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import * as dashboard from '../../src/dashboard/ui/page-assets.ts'
import * as report from '../../src/proof/report/page-assets.ts'

describe.each([
  { page: 'a report', assets: report, gzippedMax: 30_000 },
  { page: 'the dashboard', assets: dashboard, gzippedMax: 110_000 },
])('the script and style of $page', ({ assets: { pageScript, pageStyle }, gzippedMax }) => {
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
