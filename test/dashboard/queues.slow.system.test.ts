import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import axe from 'axe-core'
import { Hono } from 'hono'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { adminApp } from '../../src/integrations/hono.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'

const MARKUP = '<img src=x onerror=alert(1)>'
const AWKWARD_ID = `order/7 ?a=1&b#c 100%2F ${MARKUP}`

describe.runIf(requireChromium())('the Queues pages of adminApp', { timeout: 60_000 }, () => {
  const dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const problems: string[] = []
  let server: Server
  let origin: string
  let browser: Browser
  let page: Page

  beforeAll(async () => {
    const app = new Hono()
      .use('/ops/admin/*', adminApp(dure, { authorize: () => true, onAudit() {} }))
      .use('/viewer/*', adminApp(dure, { authorize: () => true, readOnly: true }))
    server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }) as Server
    await once(server, 'listening')
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    browser = await launchChromium()
    page = await browser.newPage({ viewport: { width: 1280, height: 900 }, reducedMotion: 'reduce' })
    page.on('pageerror', (error) => problems.push(String(error)))
  }, 60_000)
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    server?.closeAllConnections()
    server?.close()
    await dure.close()
  })

  const open = (address: string, mount = '/ops/admin') => page.goto(`${origin}${mount}#/queues${address}`)
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const link = (name: string) => page.getByRole('link', { name, exact: true })
  const confirm = () => page.locator('dialog [type=submit]').click()
  const notice = (text: string) => page.locator('.notices').getByText(text, { exact: true }).waitFor()
  const rows = () => expect.poll(() => page.locator('tbody th a').allTextContents(), { timeout: 20_000 })

  async function expectAccessibleText(): Promise<void> {
    expect(await page.locator('main img').count()).toBe(0)
    await page.evaluate(axe.source)
    const found = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run())
    expect(
      found.violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`),
    ).toEqual([])
  }

  test('a history is listed newest first, with its counts, data and runs', async () => {
    const queue = dure.queue<string, string>('history', { history: true })
    let runs = 0
    await using _ = await queue.work(({ data, snooze }) => (runs++ === 0 ? snooze(0) : `${data}.pdf`))
    for (const id of ['april', 'may'])
      await (await queue.add(id, { idempotencyKey: id, attempts: 3 })).result()
    await open('/history?state=done')
    await rows().toEqual(['may', 'april'])
    await page.getByRole('link', { name: /^Done\s*2$/ }).waitFor()
    await page.getByText('(2 runs)').waitFor()
    await link('april').click()
    for (const text of ['1 of 3', 'Runs', 'Started', '"april"'])
      await page.getByText(text, { exact: true }).waitFor()
    await expectAccessibleText()
    await queue.remove()
  })

  async function addDeadLetters(name: string, ids: readonly string[]) {
    const queue = dure.queue<string, string>(name)
    const jobs = await Promise.all(
      ids.map((id) => queue.add(MARKUP, { idempotencyKey: id, key: `key ${MARKUP}` })),
    )
    await using _ = await queue.work(
      function chargeCard(): never {
        throw new Error(`declined ${MARKUP}`, { cause: new RangeError('over the limit') })
      },
      { attempts: 1, onTrouble() {} },
    )
    for (const job of jobs) await expect(job.result()).rejects.toMatchObject({ code: 'job-failed' })
    return queue
  }

  test('an operator finds a failed job, reads its stack and retries it with the keyboard', async () => {
    const payments = await addDeadLetters('payments', [AWKWARD_ID])
    await payments.add('later', { idempotencyKey: 'later', delayMs: 3_600_000 })
    await open('')
    await link('payments').press('Enter')
    await rows().toEqual(['later', AWKWARD_ID])
    await link('Dead letters 1').press('Enter')
    await rows().toEqual([AWKWARD_ID])
    const failures = page.getByRole('slider', { name: 'Failed attempts' })
    expect(await failures.getAttribute('aria-valuetext')).toBe('Last hour: 1 (100% of attempts)')
    await failures.press('Home')
    await page.locator('[aria-label="Failed attempts"][aria-valuetext$="0 no attempts"]').waitFor()
    await expectAccessibleText()

    await link(AWKWARD_ID).press('Enter')
    await page.getByRole('heading', { name: AWKWARD_ID }).waitFor()
    await page.reload()
    const errors = page.locator('.error-chain li')
    expect(await errors.first().textContent()).toContain(`Error: declined ${MARKUP} at chargeCard`)
    expect(await errors.last().textContent()).toContain('Caused by RangeError: over the limit')
    await page.getByText(JSON.stringify(MARKUP), { exact: true }).waitFor()
    await expectAccessibleText()

    await using _ = await payments.work(() => 'charged')
    await button(`Retry ${AWKWARD_ID}`).press('Enter')
    await page.getByRole('dialog').waitFor()
    expect(await payments.get(AWKWARD_ID).state()).toMatchObject({ state: 'failed' })
    await button('Retry').press('Enter')
    await notice(`Retried the job ${AWKWARD_ID}.`)
    await page.getByText('"charged"').waitFor()
  })

  test('the filter and the page are in the address, and "all" covers every page of the filter', async () => {
    const mails = dure.queue<number>('mails')
    await mails.addMany([...Array(510).keys()], { key: 'a/b c' })
    await mails.add(0, { key: 'other', idempotencyKey: 'kept/1' })
    await open('/mails?state=waiting')
    await page.getByRole('textbox', { name: 'Key' }).fill('a/b c')
    await button('Filter').click()
    await link('Show all keys').waitFor()
    await link('Next page').click()
    await link('First page').waitFor()
    expect(page.url()).toContain('?state=waiting&key=a%2Fb+c&cursor=')
    await button('Cancel all').click()
    await page.getByRole('dialog', { name: 'Cancel all waiting jobs with the key a/b c?' }).waitFor()
    await confirm()
    await notice('Cancelled 510 jobs.')
    await link('Show all keys').click()
    await rows().toEqual(['kept/1'])

    await button('Pause mails').click()
    await confirm()
    await button('Resume mails').click()
    await notice('Resumed the queue mails.')
    await page.getByRole('textbox', { name: 'Job id' }).fill('kept/1')
    await button('Open').click()
    await button('Cancel kept/1').waitFor()
  })

  test('a change of selected jobs reports those that it did not change', async () => {
    const exports = await addDeadLetters('exports', ['a', 'b', 'c', 'd', 'e'])
    await open('/exports?state=failed')
    await page.getByRole('checkbox', { name: 'Select a' }).press('Space')
    await page.getByRole('checkbox', { name: 'Select b' }).press('Space')
    await button('Discard (2)').click()
    await exports.get('b').retry()
    await confirm()
    await notice('Discarded 1 job. Skipped 1 job whose state had changed.')
    await rows().toEqual(['c', 'd', 'e'])

    const error = (outcome: string) => ({ code: 'timeout', message: 'the store is slow', outcome })
    const results = [
      { id: 'c', changed: true },
      { id: 'd', changed: false, error: error('unknown') },
      { id: 'e', changed: false, error: error('failed') },
    ]
    await page.route('**/bulk', (route) => route.fulfill({ json: { results, next: null } }), { times: 1 })
    await page.getByRole('checkbox', { name: 'Select this page' }).check()
    await button('Retry (3)').click()
    await confirm()
    expect(await page.getByRole('dialog').getByRole('alert').textContent()).toBe(
      'Retried 1 job. Could not change 1 job. The outcome of 1 job is unknown. First error (d): the store is slow',
    )
    await page.keyboard.press('Escape')
  })

  test('names are shown and filtered as text, and a retry reports a unique key that is taken', async () => {
    const media = dure.queue<unknown>('media')
    const key = 'W'.repeat(4_096)
    const jobs = [
      await media.add(undefined, { name: MARKUP, key, uniqueKey: 'a.png' }),
      await media.add(2, { name: 'scan' }),
      await media.add(3, { name: 'resize' }),
    ]
    const [taken, scan, done] = jobs.map(({ id }) => id)
    const worker = await media.work(
      ({ name }) => (name === 'resize' ? undefined : Promise.reject(new Error('down'))),
      { attempts: 1, onTrouble() {} },
    )
    await Promise.allSettled(jobs.map((job) => job.result()))
    await worker.close()
    await media.add(4, { uniqueKey: 'a.png' })
    const expectNoOverflow = async () =>
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(1280)

    await open('/media?state=done')
    await rows().toEqual([`resize ${done}`])
    await link('Dead letters 2').click()
    await rows().toEqual([`${MARKUP} ${taken}`, `scan ${scan}`])
    await page.getByRole('textbox', { name: 'Name' }).fill(MARKUP)
    await button('Filter').click()
    await rows().toEqual([`${MARKUP} ${taken}`])
    await expectNoOverflow()
    await expectAccessibleText()
    await button('Retry all').click()
    const dialog = page.getByRole('dialog', { name: `Retry all dead letters named ${MARKUP}?` })
    await confirm()
    expect(await dialog.getByRole('alert').textContent()).toBe(
      'Retried 0 jobs. Did not retry 1 job whose unique key belongs to another job that has not ended.',
    )
    await page.keyboard.press('Escape')

    await link(`${MARKUP} ${taken}`).click()
    await page.getByText('This job has no data.').waitFor()
    expect(await page.locator('.facts').textContent()).toMatch(/^Name<img.*Unique keya\.png/)
    await expectNoOverflow()
    await expectAccessibleText()
    await button(`Retry ${taken}`).click()
    await confirm()
    expect(await page.getByRole('dialog').getByRole('alert').textContent()).toContain(
      'another job with its unique key has not ended',
    )
    await page.keyboard.press('Escape')
  })

  test('closing the dialog stops a change of all jobs', async () => {
    await addDeadLetters('imports', ['a'])
    await open('/imports?state=failed')
    await page.route('**/bulk', (route) =>
      route.fulfill({ json: { results: [{ id: 'a', changed: true }], next: 'more' } }),
    )
    await button('Retry all').click()
    await confirm()
    await page.getByText('Close this dialog to stop.').waitFor()
    await page.keyboard.press('Escape')
    await page.locator('.notices').getByText('Stopped before the remaining jobs.').waitFor()
    await page.unrouteAll()
  })

  test('a read-only console shows the jobs, but nothing that changes them', async () => {
    await addDeadLetters('reports', ['r'])
    await open('/reports?state=failed', '/viewer')
    await rows().toEqual(['r'])
    expect(await page.locator('main button').allTextContents()).toEqual(['Filter', 'Open'])
    expect(await page.getByRole('checkbox').count()).toBe(0)
    await link('r').click()
    await page.locator('.error-chain').waitFor()
    expect(await page.locator('main button').count()).toBe(0)
  })
})
