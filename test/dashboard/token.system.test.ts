// The token of `dure dashboard`, for programs and in a browser.
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { withToken } from '../../src/cli/dashboard/dashboard-access.ts'
import { startStoreDashboard } from '../../src/dashboard/api/store-dashboard.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'

const TOKEN = 'the-printed-token'
const WORKERS_TOKEN = 'the-token-of-the-workers'

async function start(tokens = [TOKEN, WORKERS_TOKEN], port = 0) {
  const dure = new Dure(new ReferenceStore(new ReferenceModel()))
  await dure.keyspace('cards').put('ada', 'card-4111')
  await dure.queue('invoices').add('hello')
  const dashboard = await startStoreDashboard({
    dure,
    engine: 'PostgreSQL',
    address: 'db.internal/shop',
    port,
    tokens,
    commands: null,
    playStory: () => Promise.reject(new Error('this test has no stories')),
  })
  onTestFinished(() => dashboard.close())
  return { dure, dashboard, url: `http://127.0.0.1:${dashboard.port}` }
}

const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } })

test('every route but the page refuses a request without the token, and says what to send', async () => {
  const { url } = await start()
  const { paths } = (await (await fetch(`${url}/v1/openapi.json`, bearer(TOKEN))).json()) as { paths: object }
  const others = ['/v1/dashboard', '/v1/dashboard/actions', '/v1/dashboard/list', '/nothing', '//']
  for (const path of [...Object.keys(paths), ...others])
    for (const method of ['GET', 'POST', 'PUT', 'DELETE']) {
      const response = await fetch(url + path.replace(/\{\w+\}/g, 'a'), { method })
      expect([response.status, await response.json()], `${method} ${path}`).toMatchObject([
        401,
        { code: 'forbidden', message: expect.stringMatching(/no token: send "Authorization: Bearer/) },
      ])
    }
  const page = await fetch(url)
  expect([page.status, (await page.text()).includes('db.internal')]).toEqual([200, false])
})

test('a program is served with either token, and only in the Authorization header', async () => {
  const { url } = await start()
  const key = `${url}/v1/keys/ada?keyspace=cards`
  for (const token of [TOKEN, WORKERS_TOKEN])
    expect(await (await fetch(key, bearer(token))).text()).toContain('card-4111')
  for (const token of [TOKEN.slice(0, -1), `${TOKEN}x`, TOKEN.toUpperCase()])
    expect(await (await fetch(key, bearer(token))).text()).toContain('the token is wrong')
  expect((await fetch(`${key}&token=${TOKEN}`)).status).toBe(401)
})

describe.runIf(requireChromium())('in a browser', () => {
  let browser: Browser
  beforeAll(async () => {
    browser = await launchChromium()
  })
  afterAll(() => browser.close())

  async function newProfile() {
    const profile = await browser.newContext({ locale: 'en' })
    onTestFinished(() => profile.close())
    return async (url: string): Promise<Page> => {
      const page = await profile.newPage()
      await page.goto(url)
      return page
    }
  }
  const shows = (page: Page, text: string) => page.getByText(text, { exact: true }).first().waitFor()

  test('the printed address works after a reload and in a second tab, and its token goes nowhere else', async () => {
    const { dure, url } = await start()
    const open = await newProfile()
    const page = await open('about:blank')
    const stream = page.waitForResponse(
      (each) => each.headers()['content-type']?.includes('event-stream') === true,
    )
    await page.goto(withToken(url, TOKEN))
    await stream
    await shows(page, 'PostgreSQL is responding')
    expect(page.url()).toBe(`${url}/`)
    await page.reload()
    await shows(page, 'PostgreSQL is responding')

    const second = await open(`${url}/#/queues/invoices`)
    await second.getByRole('button', { name: 'Pause invoices' }).click()
    await second.getByRole('dialog').getByRole('button', { name: 'Pause' }).click()
    await expect.poll(() => dure.queue('invoices').count()).toMatchObject({ isPaused: true })

    const received: IncomingMessage[] = []
    await using neighbour = createServer((request, response) => {
      received.push(request)
      response.setHeader('connection', 'close').end()
    })
    await once(neighbour.listen(0, '127.0.0.1'), 'listening')
    await page.goto(`http://127.0.0.1:${(neighbour.address() as AddressInfo).port}/`)
    expect(received.flatMap(({ rawHeaders }) => rawHeaders).join()).not.toContain(TOKEN)
    expect(await page.evaluate('localStorage.length + document.cookie.length')).toBe(0)
    neighbour.closeAllConnections()
  })

  test('a page without the token says what to do, and continues once another tab has it', async () => {
    const { url } = await start()
    const open = await newProfile()
    const page = await open(`${url}/#/queues`)
    await shows(page, 'This dashboard needs its token')
    expect(await page.getByText('Read-only').count()).toBe(0)
    await shows(await open(withToken(url, TOKEN)), 'PostgreSQL is responding')
    await shows(page, 'invoices')

    // An old link does not sign the browser out.
    const old = await open(withToken(url, 'an-old-token'))
    await shows(old, 'This token is not valid')
    await old.reload()
    await shows(old, 'PostgreSQL is responding')
  })

  test('after a restart, an open page asks for the new address, and accepts it in the same tab', async () => {
    const [port] = await freePorts(1)
    const { dashboard, url } = await start([TOKEN], port)
    const page = await (await newProfile())(withToken(url, TOKEN))
    await shows(page, 'PostgreSQL is responding')
    await dashboard.close()
    await start(['a-new-token'], port)
    await shows(page, 'This token is not valid')
    await page.goto(withToken(url, 'a-new-token'))
    await shows(page, 'PostgreSQL is responding')
    expect(page.url()).toBe(`${url}/`)
  })
})
