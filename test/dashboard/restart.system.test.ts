import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import axe from 'axe-core'
import { Hono } from 'hono'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { undoAlways } from '../../src/blocks/saga/testing/undo-always.ts'
import { adminApp } from '../../src/integrations/hono.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'

const MARKUP = 'mail, <img src=x onerror=alert(1)>'

test.runIf(requireChromium())(
  'an operator chooses what a restart repeats, and which keys a discard keeps',
  { timeout: 120_000 },
  async () => {
    const dure = new Dure(new ReferenceStore(new ReferenceModel()), undefined, {
      logger: { warn() {}, error() {} },
    })
    const effects = new Map<string, string>()
    let isSoldOut = true
    const order = dure.saga(
      'order',
      async (steps) => {
        for (const name of ['credit', MARKUP])
          await steps.step(name, ({ key }) => void effects.set(key, name))
        if (isSoldOut) throw new Error('sold out')
      },
      undoAlways,
    )
    await using _worker = await order.work({ onTrouble() {} })
    for (const id of ['a', 'b'])
      await expect((await order.start(undefined, { id, key: 'acme' })).result()).rejects.toThrow()
    isSoldOut = false

    const audited: unknown[] = []
    const admin = adminApp(dure, {
      authorize: () => true,
      onAudit: ({ details }) => void audited.push(details),
    })
    const server = serve({
      fetch: new Hono().use('/admin/*', admin).fetch,
      hostname: '127.0.0.1',
      port: 0,
    }) as Server
    await once(server, 'listening')
    const browser = await launchChromium()
    onTestFinished(async () => {
      await browser.close()
      server.closeAllConnections()
      server.close()
      await dure.close()
    })
    const page = await browser.newPage()
    const dialog = page.getByRole('dialog')
    const submit = dialog.locator('[type=submit]')
    const box = (name: string) => dialog.getByRole('checkbox', { name })
    const ask = async (path: string, name: string): Promise<void> => {
      await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/admin#${path}`)
      await page.getByRole('button', { name, exact: true }).click()
    }
    const confirm = async (): Promise<unknown> => {
      await submit.click()
      await dialog.waitFor({ state: 'detached' })
      return audited.at(-1)
    }

    const failure = Promise.withResolvers<void>()
    const fail = () => failure.promise.then(() => ({ status: 503, json: { message: 'no leader' } }))
    await page.route('**/steps-in-doubt', async (route) => route.fulfill(await fail()), { times: 1 })
    await ask('/sagas/order/runs/a', 'Restart')
    await dialog.getByText('Looking for steps').waitFor()
    expect(await submit.isDisabled()).toBe(true)
    failure.resolve()
    await dialog.getByRole('alert').getByText('no leader').waitFor()
    await dialog.getByRole('button', { name: 'Try again' }).click()
    await box(MARKUP).check()
    expect(await dialog.locator('img').count()).toBe(0)
    expect(await confirm()).toEqual({ repeat: [MARKUP] })
    await order.get('a').result()
    expect([...effects.values()].slice(4)).toEqual([MARKUP])

    const steps = Array.from({ length: 400 }, (_, i) => ({
      name: i === 2 ? `ship/${'a-long-name'.repeat(8)}` : `ship ${i}`,
      unprotected_reason: i === 1 ? 'its child was removed' : undefined,
    }))
    await page.route('**/steps-in-doubt?key=acme', (route) =>
      route.fulfill({ json: { steps, is_complete: false } }),
    )
    const restartAll = () => ask('/sagas/order?state=undone&key=acme', 'Restart all failed')
    await restartAll()
    await box('ship 1 Cannot be kept').check()
    await dialog.getByRole('searchbox').fill('SHIP 39')
    await dialog.getByRole('searchbox').press('Enter')
    await box('11 matching steps').check()
    await dialog.getByText('12 of 400 selected').waitFor()
    await page.evaluate(axe.source)
    const found = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run('dialog'))
    expect(found.violations.map(({ id }) => id)).toEqual([])
    const chosen = steps.map(({ name }) => name).filter((name) => /^ship (1$|39)/.test(name))
    expect(await confirm()).toEqual({ state: 'undone', key: 'acme', repeat: chosen })

    isSoldOut = true
    for (const id of ['c', 'd'])
      await expect((await order.start(undefined, { id, key: 'acme' })).result()).rejects.toThrow()
    await restartAll()
    await box('All steps').check()
    expect(await confirm()).toMatchObject({ repeat: 'all' })
    await ask('/sagas/order?state=undone', 'Restart all failed')
    await dialog.getByRole('group').waitFor()
    expect(await confirm()).toMatchObject({ repeat: [] })

    const payouts = dure.queue<string>('payouts')
    await payouts.addMany(['a', 'b'], { idempotencyKey: String })
    await using _failing = await payouts.work(() => Promise.reject(new Error('declined')), {
      attempts: 1,
      onTrouble() {},
    })
    await vi.waitUntil(async () => (await payouts.count()).failed === 2, 10_000)
    for (const [name, id] of [
      ['Discard a', 'a'],
      ['Discard all', 'b'],
    ] as const) {
      await ask('/queues/payouts?state=failed', name)
      await box('Keep idempotency keys').check()
      await confirm()
      expect((await payouts.add(id, { idempotencyKey: id })).isDuplicate).toBe(true)
    }
  },
)
