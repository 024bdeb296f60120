import { join } from 'node:path'
import axe from 'axe-core'
import type { Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { en } from '../../../examples/shop/storefront/page/text-en.ts'
import { ko } from '../../../examples/shop/storefront/page/text-ko.ts'
import { freeBasePort } from '../../../src/proof/clusters/free-ports.ts'
import { launchChromium, requireChromium } from '../../support/chromium.ts'
import { npmStart, SHOP_IS_OPEN } from '../../support/npm-start.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

/** Longer than the circuit breaker can stay open. */
const WITHIN_MS = 120_000
/** `DURE_SCREENSHOT=docs/images/shop.png` saves the picture for the docs. */
const screenshot = process.env.DURE_SCREENSHOT

describe.runIf(requireChromium())('the shop page of npm start', { timeout: 600_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  const pageErrors: Error[] = []
  const verdicts = new Set<string>()
  let page: Page
  let dashboardUrl: string

  beforeAll(async () => {
    const directory = temporaryDirectory('shop-page')
    const flags = [
      `--directory=${join(directory, 'data')}`,
      `--base-port=${await freeBasePort()}`,
      '--otlp-port=0',
    ]
    const [, url, dashboard] = SHOP_IS_OPEN.exec(cleanup.use(await npmStart(flags, SHOP_IS_OPEN)).output())!
    dashboardUrl = dashboard!
    const browser = cleanup.use(await launchChromium())
    const context = await browser.newContext({
      locale: 'en',
      viewport: { width: 1_360, height: 820 },
      deviceScaleFactor: screenshot ? 1.5 : 1,
    })
    context.setDefaultTimeout(WITHIN_MS)
    page = await context.newPage()
    page.on('pageerror', (error) => pageErrors.push(error))
    page.on('response', async (response) => {
      if (!response.url().endsWith('/demo/audit')) return
      // The body is gone if the page has just been closed.
      verdicts.add((await response.json().catch(() => ({}))).verdict)
    })
    await page.goto(url!)
  })
  afterAll(() => cleanup.disposeAsync())

  const region = (name: string) => page.getByRole('region', { name, exact: true })
  const press = (name: string) => page.getByRole('button', { name, exact: true }).click()
  const see = (name: string, text: string | RegExp) => region(name).getByText(text).first().waitFor()
  const orderOf = (product: string) =>
    region('Your orders').getByRole('listitem').filter({ hasText: product })

  /** Presses a button again whenever the shop does not confirm it, as the page advises. */
  async function pressUntil(name: string, done: Locator) {
    const notice = page.getByText(/safe to retry|was refused/)
    do {
      await press(name)
      await done.or(notice).first().waitFor()
    } while (!(await done.isVisible()))
  }

  async function order(product: string, city: string) {
    await press(`Add ${product} to the cart`)
    await page.getByLabel('Deliver to').selectOption(city)
    await pressUntil('Place order', page.getByText('Your cart is empty.'))
  }

  /** Waits until the page shows only what it has requested after this call. */
  const refreshed = () =>
    Promise.all(
      ['audit', 'features'].map(async (name) => (await page.waitForRequest(`**/demo/${name}`)).response()),
    )

  async function follow(link: Locator, text: string) {
    const [popup] = await Promise.all([page.context().waitForEvent('page'), link.click()])
    await popup.getByText(text).first().waitFor()
    await popup.close()
  }

  async function violations() {
    await page.evaluate(axe.source)
    const found = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run())
    return found.violations.map(({ id, nodes }) => `${id}: ${nodes[0]!.html}`)
  }

  test('a visitor searches, orders, and follows the order to its saga and its trace', async () => {
    await page.getByLabel('Search products').fill('녹차')
    await expect
      .poll(() => region('Products').locator('strong').allTextContents())
      .toEqual(['Green tea cake', 'Green tea'])
    await page.getByLabel('Search products').fill('')
    await see('Cart', 'Wallet: 400 coins')
    await order('Green tea', 'KR/Seoul')
    await orderOf('Green tea').getByText('Shipped').waitFor()
    await follow(orderOf('Green tea').getByRole('link', { name: 'Saga' }), 'reserve stock')
    await follow(orderOf('Green tea').getByRole('link', { name: 'Trace' }), 'decide shop-wallets')

    await order('Celadon cup', 'NO/Tromsø')
    await orderOf('Celadon cup').getByText('Refunded').waitFor()
    await see('Cart', 'Wallet: 388 coins')
  })

  test('every page of the dashboard has data', async () => {
    await using dashboard = await page.context().newPage()
    const expected = {
      overview: 'shop-mails',
      queues: 'shop-mails',
      schedules: 'shop-restock',
      topics: 'shop-orders',
      sagas: 'shop-order',
      data: 'AD/',
      services: 'payment',
      traces: 'PUT /orders',
      cluster: 'leader',
    }
    for (const [section, text] of Object.entries(expected)) {
      await dashboard.goto('about:blank')
      await dashboard.goto(`${dashboardUrl}/#/${section}`)
      await dashboard.getByRole('main').getByText(text).filter({ visible: true }).first().waitFor()
    }
  })

  test('the audit balances after the leader and the payment service are killed, and the network is split and healed', async () => {
    await pressUntil(
      'Kill the leader',
      region('Break it')
        .getByText(/Node \d down/)
        .first(),
    )
    await press('Kill the payment service')
    await see('What works now', 'Payments Down')
    await press('Split off a minority')
    await page.locator('[data-after-split=true]').first().waitFor()
    await order('Teapot', 'KR/Busan')
    await orderOf('Teapot').getByText('In progress').waitFor()
    await orderOf('Teapot').getByText('Taking the payment').waitFor()
    await press('Add Honey cookies to the cart')
    await refreshed()
    for (const feature of ['Search', 'Carts', 'Reviews', 'New orders'])
      await see('What works now', `${feature} Up`)
    await see('Live audit', 'The books balance')
    expect(await violations()).toEqual([])
    if (screenshot) await page.screenshot({ path: screenshot, fullPage: true })

    await press('Split with no majority')
    await see('Live audit', 'Cannot check now')
    await see('What works now', 'New orders Down')
    for (const feature of ['Search', 'Carts', 'Reviews']) await see('What works now', `${feature} Up`)
    await page.getByLabel('Write a review').fill('<b>보성말차는</b> wonderful')
    await pressUntil('Post', page.getByText('Your review is stored.'))

    await press('Heal the network')
    await press('Start dead nodes')
    await press('Start the payment service')
    await orderOf('Teapot').getByText('Shipped').waitFor()
    await see('Cart', 'Wallet: 358 coins')
    await refreshed()
    await see('What works now', 'Payments Up')
    await see('Live audit', 'The books balance')
    expect(verdicts).not.toContain('unbalanced')

    await page.getByLabel('Search reviews').fill('wonderful 말차')
    await expect
      .poll(() => region('Reviews').locator('li span').allTextContents(), { timeout: WITHIN_MS })
      .toEqual(['<b>보성말차는</b> wonderful'])
  })

  test('two tabs share one cart', async () => {
    await using other = await page.context().newPage()
    await other.goto(page.url())
    const cart = other.getByRole('region', { name: 'Cart', exact: true })
    await cart.getByText('1 × Honey cookies').waitFor()
    await press('Add Teapot to the cart')
    await cart.getByText('1 × Teapot').waitFor()
    await other.getByRole('button', { name: 'Add Barley tea to the cart' }).click()
    for (const line of ['1 × Teapot', '1 × Barley tea']) await see('Cart', line)
  })

  test('a tab that has not loaded the cart yet adds to it', async () => {
    await using other = await page.context().newPage()
    await other.route('**/carts/*', (route) => route.abort())
    await other.goto(page.url())
    await other.getByRole('button', { name: 'Add Moon jar to the cart' }).click()
    await other.unroute('**/carts/*')
    for (const line of ['1 × Moon jar', '1 × Teapot', '1 × Barley tea']) await see('Cart', line)
  })

  test('a visitor adds a product, which comes first and is shown as text, and then changes its price', async () => {
    const name = '<b>Oolong</b>'
    const dialog = page.getByRole('dialog')
    const first = region('Products').getByRole('listitem').first()
    await press('New product')
    await dialog.getByLabel('English name').fill(name)
    await dialog.getByLabel('Korean name').fill('우롱차')
    await dialog.getByLabel('Price in coins').fill('1.5')
    await press('Save')
    expect(
      await dialog.getByLabel('Price in coins').evaluate((input) => Reflect.get(input, 'validationMessage')),
    ).toBe('Enter a whole number from 1 to 100,000.')
    expect(await violations()).toEqual([])
    const closed = page.locator('body:not(:has(dialog))')
    await dialog.getByLabel('Price in coins').fill('15')
    await pressUntil('Save', closed)
    await first.getByText(name).waitFor()
    await first.getByText('15 coins · 30 left').waitFor()

    await press(`Edit ${name}`)
    await dialog.getByLabel('Price in coins').fill('17')
    await pressUntil('Save', closed)
    await first.getByText('17 coins · 30 left').waitFor()
  })

  test('a service without a label is shown by its name', async () => {
    await using other = await page.context().newPage()
    const json = { services: [{ name: 'shipping', state: 'running' }], nodes: [], log: [] }
    await other.route('**/demo/processes', (route) => route.fulfill({ json }))
    await other.goto(page.url())
    await other.getByRole('button', { name: 'Kill the shipping service' }).waitFor()
  })

  test('the page keeps its cart after a reload, and works in Korean, in the dark and on a phone', async () => {
    await press('한국어')
    await page.emulateMedia({ colorScheme: 'dark' })
    await page.setViewportSize({ width: 375, height: 800 })
    await page.reload()
    await see('장바구니', '1 × 약과')
    await see('실시간 장부 검사', '장부가 맞습니다')
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375)
    await page.evaluate('scrollTo(0, 0)')
    expect((await page.locator('.buttons button').last().boundingBox())!.y).toBeLessThan(550)
    expect(await violations()).toEqual([])
    expect(pageErrors).toEqual([])
  })

  test("a slow request is explained in the visitor's language", async () => {
    await page.route('**/demo/features', () => {})
    await page.evaluate('AbortSignal.timeout = AbortSignal.timeout.bind(AbortSignal, 100); undefined')
    await region(ko.features.title).getByText(ko.stale).click()
    await see(ko.features.title, ko.slow)
    await press('English')
    await see(en.features.title, en.slow)
    expect(await page.content()).not.toContain('signal timed out')
  })
})
