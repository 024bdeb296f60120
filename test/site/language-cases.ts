import { expect, test } from 'vitest'
import type { OpenFigure } from './open-figure.ts'

export function languageCases(open: OpenFigure): void {
  test('a Korean page is served with Korean menus, and the switch changes page and language together', async () => {
    const page = (await open('learn/quorums.ko.html', 'quorum')).page()
    const served = await (await page.request.get(page.url())).text()
    for (const text of ['<html lang="ko"', '>핸드북<', '>이 페이지의 내용<', '>다음 페이지<', '>검색<'])
      expect(served).toContain(text)

    await page.getByRole('banner').getByRole('link', { name: 'English' }).click()
    await page.locator('html[lang=en] .VPSidebar', { hasText: 'Handbook' }).waitFor()
    expect(new URL(page.url()).pathname).toBe('/learn/quorums.html')

    await page.getByRole('banner').getByRole('link', { name: '한국어' }).click()
    await page.locator('html[lang=ko] .VPSidebar', { hasText: '핸드북' }).waitFor()
    await page.getByRole('button', { name: '검색' }).click()
    await page.getByPlaceholder('검색').fill('플레이그라운드')
    await page.locator('.VPLocalSearchBox a[href*="consensus.ko.html"]').first().waitFor()
  })

  test('the language switch is on the screen at every width', async () => {
    const page = (await open('learn/quorums.html', 'quorum')).page()
    for (const width of [360, 768, 960, 1120, 1280]) {
      await page.setViewportSize({ width, height: 740 })
      const box = (await page.locator('.language-switch').boundingBox())!
      expect(box.x + box.width, `at ${width} px`).toBeLessThanOrEqual(width)
    }
  })
}
